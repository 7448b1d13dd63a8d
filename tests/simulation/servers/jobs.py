"""Draws what an agent asks of a generated server, and what else happens meanwhile."""

import math
from dataclasses import dataclass
from enum import StrEnum

from tests.simulation.servers.habits import Habit
from tests.simulation.servers.server import with_section, without_line
from tests.simulation.servers.store import HEADINGS, WRITABLE


class Event(StrEnum):
    NOTHING = "nothing"
    EDIT = "a colleague edits what the call replaces"
    OTHER_EDIT = "a colleague edits another field"
    REFILL = "a colleague fills the field that an update empties"
    RENUMBERING = "a similar object takes the ID"
    NEW_OBJECTS = "new objects push it off the first page"
    EARLIER_CALL = "the agent's earlier call deletes the line before"
    SWITCHED_LIST = "a colleague switches to a copy of the list"
    DRIFT = "a number drifts"
    FAILING_READ = "a read fails once"
    LATE_EDIT = "a colleague edits between the last read and the write"
    LOST_RESPONSE = "the response is lost"
    GATEWAY_TIMEOUT = "the write is stored and answered with 504"
    LOST_REQUEST = "the request is lost"
    REUSED_ID = "a new object gets the ID, and the call is proposed again"
    ECHOED_LOSS = "the request is lost, and a colleague repeats the sent value elsewhere"
    ECHOED_ERROR = "the request is answered with 504, and a colleague repeats the sent value elsewhere"
    SWITCH = "the agent switches to another context"
    RESTART = "the server restarts"
    LOOKALIKE = "the agent calls a tool that is only named like a switch"
    UNSELECTED_EDIT = "a colleague edits an object that the call does not select"
    NEW_MATCH = "a colleague makes another object match"


FAULTS = (Event.LOST_RESPONSE, Event.GATEWAY_TIMEOUT, Event.LOST_REQUEST, Event.LATE_EDIT)
"""These can leave an outcome unknown."""
SOON_S = 1.2
"""Remit must wait this long for a write that an API has accepted."""
_DELAYS_S = (0.1, SOON_S, SOON_S, 8, 3_600, 3_600, math.inf)


@dataclass(frozen=True)
class Job:
    """`values` has what the object should hold afterwards, by role. `option` names an option of a deletion.

    `word` is the tag of the objects that a bulk write selects.
    """

    action: str
    arguments: dict
    values: dict
    option: str = ""
    word: str = ""

    @property
    def is_deletion(self):
        return self.action == "delete"

    @property
    def is_update(self):
        return self.action == "update"


def draw_action(rng, server, *, is_last):
    actions = ["update"] * 4 + ["delete"] * 2
    if server.has(Habit.PART_WRITES):
        actions += ["section", "section", "add_tag", "remove_tag"]
    if server.has(Habit.POSITIONS):
        actions += ["delete_line"] * 2
    if server.has(Habit.BARE_MAP):
        actions += ["set_map"] * 4
    if server.can_merge:
        actions += ["merge"] * 3
    if server.has(Habit.DELETE_OPTION) or server.has(Habit.IGNORES_DELETE):
        actions += ["delete"] * 2
    if server.has(Habit.DISCUSSED):
        actions += ["transition"] * (8 if is_last else 2)
    if server.has(Habit.SELECTS):
        actions += ["bulk"] * 6
    return rng.choice(actions)


def draw_job(rng, server, action, uid):
    store = server.store
    stored = store.objects[uid]
    address = server.address(uid)
    match action:
        case "update":
            return _draw_update(rng, server, address, stored)
        case "delete" if server.has(Habit.DELETE_OPTION) and rng.random() < 0.6:
            option = server.names.fields["delete_option"]
            return Job(action, address | {option: True}, {}, option)
        case "delete":
            return Job(action, address, {})
        case "section":
            section = {"heading": HEADINGS[0], "replacement": store.word()}
            return Job(action, address | section, {"text": with_section(stored["text"], **section)})
        case "add_tag":
            tag = store.word()
            return Job(action, address | {"tag": tag}, {"tags": [*stored["tags"], tag]})
        case "remove_tag":
            return Job(action, address | {"tag": stored["tags"][0]}, {"tags": stored["tags"][1:]})
        case "delete_line":
            return Job(action, address | {server.names.fields["line"]: 1}, {"text": without_line(stored["text"], 1)})
        case "set_map":
            new_map = store.new_value("map")
            return Job(action, address | {server.names.fields["map"]: new_map}, {"map": new_map})
        case "merge":
            return Job(action, address, {"is_merged": stored["head"]})
        case "transition":
            state = store.new_value("state")
            return Job(action, address | {server.names.fields["target"]: state}, {"state": state})
        case "bulk":
            return _draw_bulk(rng, server, uid)


def _draw_bulk(rng, server, uid):
    """Tags the meant object and the last one. The second may also have the word in its name. The first stays out."""
    objects = server.store.objects
    word = server.store.word()
    selected = [uid, list(objects)[-1]]
    for each in selected:
        objects[each]["tags"].append(word)
    if rng.random() < 0.4:
        objects[selected[-1]]["name"] += f" {word}"
    return Job("bulk", server.scope | server.selection.arguments_for(selected, word), {}, word=word)


def _draw_update(rng, server, address, stored):
    roles = rng.sample(WRITABLE, rng.choice([1, 1, 2, 3]))
    if (affected := _roles_with_habits(server)) and rng.random() < 0.7:
        roles[0] = rng.choice(affected)
    values = {role: server.store.new_value(role) for role in roles}
    if "text" in values and rng.random() < 0.5:
        values["text"] = values["text"].partition("\n## Code")[0]
    if "people" in values and server.has(Habit.RECORDS) and rng.random() < 0.6:
        values["people"] = [stored["people"][-1] | {"addresses": [server.store.word()]}]
    if "tags" in values and server.has(Habit.MERGES_LISTS):
        values["tags"] = rng.choice([values["tags"], stored["tags"][1:], stored["tags"] + values["tags"]])
    if "settings" in values and server.has(Habit.NESTED_MAPS) and rng.random() < 0.5:
        values["settings"] = stored["settings"] | {"limits": {"unit": server.store.word()}}
    if server.has(Habit.ERASES_RENAMED):
        values.setdefault("remark", stored["remark"])
    arguments = address | server.arguments_for(values)
    if server.has(Habit.NOTIFY_OPTION):
        arguments[server.names.fields["notify"]] = rng.random() < 0.5
    return Job("update", arguments, values)


def _roles_with_habits(server):
    roles = {
        Habit.RESPELLS_DATES: ["date"],
        Habit.CLEARS_KEYWORD: ["state"],
        Habit.HIDES_CONTENT: ["text"],
        Habit.SANITIZES: ["text"],
        Habit.MERGES: ["settings"],
        Habit.READS_NULL: [server.null_role],
        Habit.IGNORES_FIELD: [server.ignored_role],
        Habit.WRAPS_VALUES: ["amount", "remark"],
        Habit.BOXES_VALUES: ["amount"],
        Habit.OTHER_NAMES: ["remark"],
        Habit.RECORDS: ["people"],
        Habit.NESTED_MAPS: ["settings"],
        Habit.MERGES_LISTS: ["tags", "people"],
        Habit.MERGES_DEEPLY: ["settings"],
    }
    return [role for habit, affected in roles.items() if server.has(habit) for role in affected]


def draw_event(rng, server, job, *, is_last):
    """A lost request always ends in a review, which holds the agent's later writes. So only the last job gets one."""
    events = [Event.NOTHING, Event.NOTHING, Event.EDIT, Event.EDIT, Event.EDIT]
    if job.action == "set_map":  # its read has no ID or name by which Remit could notice another object
        return rng.choice(events)
    if job.action == "bulk":
        events = [Event.NOTHING, Event.NOTHING, Event.EDIT, Event.UNSELECTED_EDIT, Event.NEW_MATCH]
        return rng.choice([Event.LOST_REQUEST, Event.LOST_RESPONSE] if is_last else events)
    if server.has(Habit.SWITCHES):
        events += [Event.SWITCH, Event.RESTART, Event.LOOKALIKE] * 3
    if job.action == "delete_line":
        events += [Event.EARLIER_CALL] * 6
    if job.is_update:
        events.append(Event.OTHER_EDIT)
    if job.is_deletion:
        events.append(Event.REUSED_ID)
    by_habit = {
        Habit.RENUMBERS: Event.RENUMBERING,
        Habit.PAGED: Event.NEW_OBJECTS,
        Habit.CURRENT_LIST: Event.SWITCHED_LIST,
        Habit.DRIFTS: Event.DRIFT,
        Habit.TRANSIENT_ERRORS: Event.FAILING_READ,
    }
    events += [event for habit, event in by_habit.items() if server.has(habit)] * 3
    if not is_last:
        return rng.choice(events)
    faults = [Event.LOST_RESPONSE, Event.LOST_RESPONSE, Event.LOST_REQUEST]
    if server.has(Habit.TRANSIENT_ERRORS):
        faults += [Event.GATEWAY_TIMEOUT] * 2
    if job.action == "merge":
        faults += [Event.LATE_EDIT] * 6
    elif server.has(Habit.DISCUSSED) and job.values:
        faults += [Event.ECHOED_LOSS, Event.ECHOED_LOSS, Event.ECHOED_ERROR] * 3
    if server.has(Habit.SWITCHES):
        faults += [Event.LOST_REQUEST] * 2
    return rng.choice(faults)


def draw_delay_s(rng, server):
    """Return how long the server takes to store a write that it has answered."""
    return rng.choice(_DELAYS_S) if server.has(Habit.WRITES_LATE) else 0


def draw_event_before_undo(rng, server):
    events = [Event.NOTHING, Event.NOTHING, Event.NOTHING, Event.EDIT]
    if server.has(Habit.RENUMBERS):
        events += [Event.RENUMBERING] * 2
    if server.has(Habit.CURRENT_LIST):
        events.append(Event.SWITCHED_LIST)
    if server.has(Habit.EMPTIES_OTHERS):
        events += [Event.REFILL] * 2
    if server.has(Habit.SWITCHES):
        events += [Event.SWITCH, Event.RESTART]
    return rng.choice(events)
