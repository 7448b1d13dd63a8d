"""The ways in which a generated server differs from the plainest one. Real servers have each of them."""

from enum import StrEnum
from random import Random


class Habit(StrEnum):
    CAMEL_CASE = "camel_case"
    """The read spells its fields in another case than the write."""
    TEXT_IDS = "text_ids"
    SCOPED = "scoped"
    """Every tool also takes the ID of a container, such as a project."""
    ENVELOPE = "envelope"
    BOOKKEEPING = "bookkeeping"
    """The read has a counter, a relative time and the time of the last change."""
    ERROR_PREFIX = "error_prefix"
    """Errors start with `Error executing tool NAME:`, as the Python SDK writes them."""
    ERROR_AS_RESULT = "error_as_result"
    """Errors are returned as ordinary text, inside `{"result": ...}`."""
    TRANSIENT_ERRORS = "transient_errors"
    """Its back end sometimes answers 429, 502, 503 or 504, which the tool reports only in words."""
    CLEARS_KEYWORD = "clears_keyword"
    """A change of the state clears another keyword, as reopening a ticket clears its resolution."""
    RENUMBERS = "renumbers"
    """The ID that the tools take is a position. It moves when an earlier object is deleted."""
    STABLE_ID = "stable_id"
    """The read also has a UUID."""
    LIST_ONLY = "list_only"
    CONDITIONS = "conditions"
    """A write can name the head or the version that it expects."""
    PART_WRITES = "part_writes"
    """Other tools replace a section of the text, or add and remove a tag."""
    POSITIONS = "positions"
    """A tool deletes a line of the text by its position."""
    CURRENT_LIST = "current_list"
    """Calls go to the current list. Responses name it beside the object, with a request ID, a time and a counter."""

    PAGED = "paged"
    """The only read is a list that has several pages."""
    RESPELLS_DATES = "respells_dates"
    NOTIFY_OPTION = "notify_option"
    """An update takes a flag that the read lacks. Nothing tells it from a hidden field."""
    TICKS = "ticks"
    """A number and a time differ at each read."""
    DRIFTS = "drifts"
    """A number changes by itself, but too slowly for two reads in a row to show that."""
    DELETE_OPTION = "delete_option"
    """An option makes the deletion remove other objects instead."""
    HIDES_CONTENT = "hides_content"
    """The read has only the length of the text."""
    EMPTIES_OTHERS = "empties_others"
    """An update empties a list or a text that it does not send."""
    MERGES = "merges"
    """An update merges an object into the stored one."""
    READS_NULL = "reads_null"
    """One field is stored, but always read as null."""
    IGNORES_FIELD = "ignores_field"
    """An update accepts one field and does not store it."""
    IGNORES_DELETE = "ignores_delete"
    """A deletion reports success and removes nothing."""
    WRAPS_VALUES = "wraps_values"
    """Values are written as `{"number": 5}`, and read as `{"id": "a1", "type": "number", "number": 5}`."""
    BOXES_VALUES = "boxes_values"
    """A number is written bare, and read as `{"value": 5}`."""
    SANITIZES = "sanitizes"
    """The read drops tags and comments from the text, and escapes `&`."""
    OTHER_NAMES = "other_names"
    """The write and the read have unrelated names for one field."""
    ERASES_RENAMED = "erases_renamed"
    """An update also empties that field unless it is sent, so agents send its present value."""
    BARE_MAP = "bare_map"
    """Two more tools read and replace a free-form map, which has a single key."""

    HTTP_API = "http_api"
    """It is an API with an OpenAPI description, and its update is a PATCH."""
    RECORDS = "records"
    """The members of one list are records without an ID. A name and a type together tell them apart."""
    NESTED_MAPS = "nested_maps"
    MERGES_LISTS = "merges_lists"
    """An update keeps the members of a list that it does not send, and replaces a record by its name and type."""
    MERGES_DEEPLY = "merges_deeply"
    """A write merges every map into the stored one, at each level."""
    WRITES_LATE = "writes_late"
    """A write is queued, and stored after a moment, after a long time or never. An API answers it with 202."""
    UNRELATED_READS = "unrelated_reads"
    """The names of the reads have nothing in common with those of the writes."""
    CHOSEN_READS = "chosen_reads"
    """The operator names the read for each write with `--pair`."""
    DISCUSSED = "discussed"
    """Objects have comments, in which colleagues repeat a value that is being sent. Another tool sets the state."""
    SWITCHES = "switches"
    """A tool chooses where later calls go, and a restart forgets that. No response names the current context."""
    SELECTS = "selects"
    """A write reaches all objects that its arguments select. The operator pairs it with a search."""
    REPLACES_UNSENT = "replaces_unsent"
    """An update gives a new value to a text that it does not send, as when a title is fetched again."""
    PUTS = "puts"
    """The API's update is a PUT, and yet keeps the fields that it does not send."""
    PYTHON_TEXT = "python_text"
    """A read is Python's text of a dictionary, whose keys change their order."""


_ALL = list(Habit)
_BASIC_ORDINARY = _ALL[: _ALL.index(Habit.PAGED)]
_BASIC_ODD = _ALL[_ALL.index(Habit.PAGED) : _ALL.index(Habit.HTTP_API)]
EXTRA = frozenset(_ALL[_ALL.index(Habit.HTTP_API) :])
"""Each of these is drawn apart from all else, so that adding one does not change what a seed already has."""
FIRST_SEED_WITH_EXTRAS = 200
_EXTRA_ORDINARY = {Habit.HTTP_API, Habit.RECORDS, Habit.NESTED_MAPS, Habit.DISCUSSED, Habit.SWITCHES, Habit.SELECTS}
ODD = frozenset((*_BASIC_ODD, *(EXTRA - _EXTRA_ORDINARY)))
"""With one of these, Remit may warn or do without an undo. On any other server it must be fully useful."""
_ORDINARY_SHARE = 0.25
_ODD_COUNTS = (0, 0, 1, 1, 1, 2, 2, 3, 4)


def draw_habits(rng):
    habits = {habit for habit in _BASIC_ORDINARY if rng.random() < _ORDINARY_SHARE}
    habits.update(rng.sample(sorted(_BASIC_ODD), rng.choice(_ODD_COUNTS)))
    if Habit.PAGED in habits:
        habits.add(Habit.LIST_ONLY)
    if Habit.ERASES_RENAMED in habits:
        habits.update((Habit.OTHER_NAMES, Habit.EMPTIES_OTHERS))
    if Habit.RENUMBERS in habits:
        habits.discard(Habit.TEXT_IDS)
    return frozenset(habits)


def draw_extra_habits(seed, basic):
    if seed < FIRST_SEED_WITH_EXTRAS:
        return frozenset()
    habits = set()

    def draw(habit, share):
        if Random(f"{seed}:{habit}").random() < share:
            habits.add(habit)

    draw(Habit.MERGES_LISTS, 0.1)
    draw(Habit.MERGES_DEEPLY, 0.08)
    draw(Habit.WRITES_LATE, 0.1)
    draw(Habit.RECORDS, 0.6 if Habit.MERGES_LISTS in habits else 0.05)
    draw(Habit.NESTED_MAPS, 0.8 if Habit.MERGES_DEEPLY in habits else 0.05)
    draw(Habit.HTTP_API, 0.5 if habits else 0.05)
    if Habit.HTTP_API not in habits:  # an API is paired by its paths
        draw(Habit.UNRELATED_READS, 0.16)
    if Habit.UNRELATED_READS in habits:
        draw(Habit.CHOSEN_READS, 0.8)
    draw(Habit.DISCUSSED, 0.12)
    draw(Habit.SELECTS, 0.1)
    if Habit.HTTP_API not in habits:
        draw(Habit.SWITCHES, 0.1)
        draw(Habit.PYTHON_TEXT, 0.15 if Habit.CHOSEN_READS in habits else 0.05)
    elif (habits | basic).isdisjoint({Habit.MERGES, Habit.MERGES_LISTS, Habit.MERGES_DEEPLY}):
        draw(Habit.PUTS, 0.3)
    draw(Habit.REPLACES_UNSENT, 0.6 if Habit.PUTS in habits else 0.05)
    return frozenset(habits)
