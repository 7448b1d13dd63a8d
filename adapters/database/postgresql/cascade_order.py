"""Follows a DELETE in PostgreSQL's order.

The triggers of foreign keys wait in one queue, so the cascades advance a level at a time. The keys to the rows of one
level are checked while the next level is deleted, in an order that depends on where the rows are stored.
"""

from collections import defaultdict

from adapters.database.preview.deletion_order import Failure
from adapters.database.rows.catalog import ForeignKey
from adapters.database.rows.references import References, overlaps

_Cleared = defaultdict[int, list[tuple[ForeignKey, int]]]


def first_failure(references: References) -> Failure | None:
    """Return a key that is checked too early, preferring one of which that is certain."""
    levels, cleared = _levels(references)
    failure = None
    for key, parent, child in references.blocking():
        releases = [level for other, level in cleared[child] if overlaps(other.cleared, key.columns)]
        releases += [levels[child]] if child in levels else []
        if parent not in levels or not releases:
            failure = Failure(references.conflict(key, parent, child), is_certain=False)
        elif (lag := min(releases) - levels[parent]) > 0:
            failure = Failure(references.conflict(key, parent, child), is_certain=lag > 1)
            if failure.is_certain:
                break
    return failure


def _levels(references: References) -> tuple[dict[int, int], _Cleared]:
    """Return the level at which each row is deleted, and those at which keys set its columns."""
    levels = dict.fromkeys(references.own_rows, 0)
    cleared: _Cleared = defaultdict(list)
    queue = list(levels)
    for row in queue:
        for key in references.changes[row].table.referenced_by:
            for child in references.children(row, key):
                if key.on_delete.startswith("set "):
                    cleared[child].append((key, levels[row] + 1))
                elif key.on_delete == "cascade" and child not in levels:
                    levels[child] = levels[row] + 1
                    queue.append(child)
    return levels, cleared
