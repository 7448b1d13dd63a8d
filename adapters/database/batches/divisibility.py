"""Refuses a statement for which choosing the rows once is not enough."""

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.feedback import Feedback
from adapters.database.batches.target import Target, not_in_batches
from adapters.database.rows.dialect import SEQUENCE_FUNCTIONS


def require_divisible(feedback: Feedback) -> None:
    """Raises Rejected unless changing the chosen rows a few at a time gives the result of the plain statement."""
    target = feedback.target
    for write in target.writes:
        if write.table.is_inherited or any(each.is_instead for each in write.triggers):
            raise not_in_batches(f"Inheritance or a rule sends changes of {write.table.label} to other tables.")
        if write.action == "insert":
            _require_plain_insert(write)
        else:
            _require_plain_search(write)
            _require_stable_key(write)
            _require_no_interference(feedback)


def _require_plain_insert(target: Target) -> None:
    statement = target.screened.statement
    if statement.value_rows() is not None:
        raise not_in_batches("An INSERT must get its rows from a SELECT.")
    if statement.conflict is not None:
        raise not_in_batches("Leave out the existing rows with WHERE NOT EXISTS, and update them in another call.")
    if statement.text.calls & SEQUENCE_FUNCTIONS:
        raise not_in_batches("Its values are computed without writing, so leave the sequence to the column's default.")


def _require_plain_search(target: Target) -> None:
    statement = target.screened.statement
    if statement.order or statement.limit is not None:
        raise not_in_batches("Put ORDER BY and LIMIT in a subquery. Remit goes through the rows by their key.")
    if any(map(target.source.dialect.varies, (statement.ctes, statement.joined, statement.where))):
        raise not_in_batches("Its conditions give another result each time, so the rows cannot be counted beforehand.")


def _require_stable_key(target: Target) -> None:
    table = target.table
    if not (table.visible_key or (table.key and "select" in table.rights)):
        raise not_in_batches(f"{table.label} has no primary key that Remit can read.")
    if target.screened.statement.joined and not target.has_readable_key:
        raise not_in_batches(f"The key of {table.label} is left out, so a join cannot be counted. Use a subquery.")
    for column in (table.columns[name] for name in table.key):
        if column.is_generated or column.on_update:
            raise not_in_batches(f"The database computes the key column {column.name}, so a row could be met twice.")
        if column.base in Batcher.of(target.source.dialect.kind).unordered_types:
            raise not_in_batches(f"The key column {column.name} is a {column.base}, whose ranges are not exact.")
    linked = {*table.key, *(name for key in table.referenced_by for name in key.parent_columns)}
    if names := [name for name in target.written if name in linked]:
        raise not_in_batches(f"It changes {names[0]}, which identifies the rows of {table.label}.")


def _require_no_interference(feedback: Feedback) -> None:
    """Refuse what would depend on whether a row's own batch comes before or after another row's side effect."""
    target = feedback.target
    label = target.table.label
    for event in (each for each in feedback.events_in(target.table) if not each.is_own_row):
        if target.copy:
            raise not_in_batches(
                f"Rows of {label} could be changed or deleted by {event.cause} before they are moved. "
                "Copy them with INSERT ... SELECT, and delete them in a second call."
            )
        if names := [name for name in target.columns if name in event.columns]:
            raise not_in_batches(
                f"Its result would depend on the batches, because {event.cause} sets {names[0]} in other rows."
            )


def doubts(target: Target) -> list[str]:
    """Return warnings about what only the batches themselves will show."""
    table = target.table
    indexed = {name for columns in table.uniques.values() for name in columns if target.action == "update"}
    expressions = " ".join(" ".join((*each.keys, each.condition)) for each in table.expression_indexes)
    if unique := [name for name in target.written if name in indexed or name in expressions]:
        return [f"{unique[0]} is in a unique index. If two rows get the same entry, the change stops halfway."]
    return []
