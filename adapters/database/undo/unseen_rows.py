"""Warns the approver of an undo about rows that Remit cannot read, and that would make the undo fail."""

from collections.abc import Sequence

from adapters.database.rows.changes import RowChange, by_table
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource


async def unseen_rows_warning(source: RowSource, changes: Sequence[RowChange]) -> str:
    """Name the unreadable tables, such as those created since setup, that may refer to keys that the undo removes."""
    labels = set()
    for table, group in by_table(change for change in changes if change.before is not None).items():
        for key in table.referenced_by:
            if not any(change.after is None or change.alters(key.parent_columns) for change in group):
                continue
            child = await source.table(key.child)
            if "select" not in child.rights and not set(key.columns) <= set(child.visible):
                labels.add(child.label)
    if not labels:
        return ""
    return (
        f"Remit cannot read {joined(sorted(labels))}, whose rows may refer to the rows that this undo removes. If any "
        "do, the undo will fail and change nothing. To find out first, run `remit wrap --database` again to give "
        "Remit access, and ask for the undo again."
    )
