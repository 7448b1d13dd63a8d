"""Holds back a new column until a person decides, if it may have the data of one that is hidden or masked."""

import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from adapters.database.privacy.namesakes import contains_name, protected_columns
from adapters.database.privacy.secret_names import words
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import HELD, Decisions, State
from adapters.database.setup.notes import name_list
from adapters.database.setup.survey import Relation

_KEPT: Final = "chosen in the console"
_ID_CHARS: Final = 24


def columns_to_hold(
    versions: Sequence[Settings], tables: Sequence[Relation], new: Collection[str], identifiers: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield the dotted names of such columns among the `new` ones, each with the reason.

    `versions` are earlier and current settings, because the migration may have dropped the original.
    """
    protected = {name: label for settings in versions for name, label in protected_columns(settings).items()}
    for table in tables:
        if table.sources or table.parents:
            continue
        is_new = all(name in new for name in table.column_labels)
        for column, name in zip(table.columns, table.column_labels, strict=True):
            if name not in new:
                continue
            originals = (label for each, label in protected.items() if _is_named_after(each, table, column, is_new))
            if original := next(originals, ""):
                yield name, f"{HELD}named like {original}"
            elif name in identifiers:
                yield name, f"{HELD}{identifiers[name]}"


def _is_named_after(original: str, table: Relation, column: str, is_new_table: bool) -> bool:
    """`salaries.amount` counts as a salary, but the key `salary_id` does not."""
    if words(column).rpartition("_")[2] == "id":
        return words(column) == original
    return contains_name(column, original) or (is_new_table and contains_name(table.name, original))


def held_items(settings: Settings) -> dict[str, str]:
    """Return a sentence about each table whose columns wait, by an ID."""
    sentences = {}
    for item_id, names in _held_names(settings).items():
        listed = (f"{settings.location.label(name)} ({settings.reason_for(name).removeprefix(HELD)})" for name in names)
        sentences[item_id] = f"A migration added {name_list(listed)}, which agents cannot read unless that is allowed."
    return sentences


def decided(state: State, configured: Settings, item_id: str, *, is_allowed: bool) -> State:
    """Return the state after a person's decision. The next look judges an allowed column as new, and grants it."""
    settings = state.decisions.applied_to(configured)
    names = set(_held_names(settings).get(item_id, ()))
    reasons = dict(entry.rpartition(": ")[::2] for entry in settings.reasons)
    if not is_allowed:
        reasons |= dict.fromkeys(names, _KEPT)
        names = set()
    showing = {f"shows {settings.location.label(name)}" for name in names}
    names |= {name for name, reason in reasons.items() if reason in showing}
    changes = {
        "leave_out": tuple(name for name in settings.leave_out if name not in names),
        "reasons": tuple(f"{name}: {reason}" for name, reason in reasons.items() if name not in names),
    }
    decisions = Decisions.of(settings.model_copy(update=changes))
    return state.model_copy(update={"decisions": decisions, "pending": state.pending | names})


def _held_names(settings: Settings) -> dict[str, list[str]]:
    """An ID covers exactly the columns that a person was shown."""
    by_table = defaultdict(list)
    for name, _, reason in (entry.rpartition(": ") for entry in settings.reasons):
        if reason.startswith(HELD):
            by_table[name.rpartition(".")[0]].append(name)
    return {hashlib.sha256(repr(sorted(each)).encode()).hexdigest()[:_ID_CHARS]: each for each in by_table.values()}
