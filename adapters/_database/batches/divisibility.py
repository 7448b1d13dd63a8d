"""Refuses a statement that would do something else in batches than in one transaction."""

from __future__ import annotations

from adapters._database.batches.batcher import Batcher
from adapters._database.batches.target import Target, not_in_batches


def require_divisible(target: Target) -> None:
    """Raises Rejected unless each row's change is independent of the batches before it."""
    _require_stable_key(target)
    table = target.table
    statement = target.screened.statement
    if statement.order or statement.limit is not None:
        raise not_in_batches("Remove ORDER BY and LIMIT. Remit goes through the rows in the order of their key.")
    if table.is_inherited or any(each.is_instead for each in target.triggers):
        raise not_in_batches(f"Inheritance or a rule sends changes of {table.label} to other tables.")
    if _reads_own_table(target):
        raise not_in_batches(
            f"It reads {table.label} in a subquery or a join, so later batches would see what earlier ones did. "
            "Put the conditions directly in WHERE, or get the values with the query tool and put them in the statement."
        )
    if any(map(target.source.dialect.varies, (statement.ctes, statement.joined, statement.where))):
        raise not_in_batches("Its conditions give another result each time, so the rows cannot be counted beforehand.")


def _require_stable_key(target: Target) -> None:
    table = target.table
    if not table.visible_key:
        raise not_in_batches(f"{table.label} has no primary key that agents can read.")
    for column in (table.columns[name] for name in table.key):
        if column.is_generated or column.on_update:
            raise not_in_batches(f"The database computes the key column {column.name}, so a row could be met twice.")
        if column.base in Batcher.of(target.source.dialect.kind).unordered_types:
            raise not_in_batches(f"The key column {column.name} is a {column.base}, whose ranges are not exact.")
    linked = {*table.key, *(name for key in table.referenced_by for name in key.parent_columns)}
    if names := [name for name in target.written if name in linked]:
        raise not_in_batches(f"It changes {names[0]}, which identifies the rows of {table.label}.")


def _reads_own_table(target: Target) -> bool:
    """A name stands for a table if it starts an item of a FROM list. Elsewhere it can be a column of that name."""
    statement = target.screened.statement
    text = statement.text
    names = {name for (_, name), each in target.screened.mentioned.items() if each.root == target.table.root}
    is_column = any(target.source.dialect.column(target.table, name) for name in names)
    uses = 0
    for index, token in enumerate(text.tokens):
        if token.is_name and token.text in names and text.at(index + 1) not in (".", "("):
            before = text.at(index - 3 if text.at(index - 1) == "." else index - 1)
            starts_list = before in ("update", "from", "join", "straight_join", "using", "only", "table")
            uses += starts_list or (before in (",", "(") and not is_column)
    return uses > 1


def doubts(target: Target) -> list[str]:
    """Return warnings about what only the batches themselves will show."""
    table = target.table
    found = [
        f"If the view {each.label} reads {table.label}, later batches see what earlier ones did."
        for each in target.screened.read_tables
        if each.kind == "view"
    ]
    indexed = {name for columns in table.uniques.values() for name in columns}
    expressions = " ".join(" ".join((*each.keys, each.condition)) for each in table.expression_indexes)
    if unique := [name for name in target.written if name in indexed or name in expressions]:
        found.append(f"{unique[0]} is in a unique index. If two rows get the same entry, the change stops halfway.")
    return found
