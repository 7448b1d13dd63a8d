"""Names the chosen rows that a write has skipped. Names are data, so only the marker's encrypted part holds them."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from adapters.database.batches.choice.storage import Portion, keys_of
from adapters.database.batches.chunks import Group
from adapters.database.batches.target import Target
from adapters.database.rows.display import row_key

NAMES_MAX: Final = 1_000
_CHARS_MAX: Final = 40_000
"""A result's output is cut at 64 KiB."""
_QUOTING_CHARS: Final = 4

_Key = Sequence[str]


def unchanged_keys(target: Target, chosen: Portion, groups: Sequence[Group]) -> Iterator[_Key]:
    """Yield the keys of the chosen rows that a batch has not updated or deleted."""
    changed: set[tuple[str, ...]] = set()
    for group in groups:
        if not group.cause and group.action == target.action:
            changed.update(zip(*(group.before[name] for name in target.table.key), strict=True))
    return (key for key in keys_of(target, chosen) if tuple(key) not in changed)


def with_names(earlier: Sequence[str], target: Target, keys: Iterable[_Key]) -> list[str]:
    """Add these rows while there is room. A key that is left out names nothing."""
    names = list(earlier)
    table = target.table
    room = _CHARS_MAX - sum(len(name) + _QUOTING_CHARS for name in names)
    for key in keys if table.visible_key else ():
        if len(names) >= NAMES_MAX or room <= 0:
            break
        names.append(row_key(target.source.dialect, table, dict(zip(table.key, key, strict=True))))
        room -= len(names[-1]) + _QUOTING_CHARS
    return names
