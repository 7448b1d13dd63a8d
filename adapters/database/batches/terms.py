"""What an approval of a change in batches fixes. Every batch enforces it."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.batches.target import Target
from remit import format_size

UNDO_BYTES_MAX: Final = 4 * 10**9
UNDO_LIMIT: Final = format_size(UNDO_BYTES_MAX, decimal=True)
_MARGIN_DIVISOR: Final = 100


@dataclass(frozen=True, kw_only=True)
class Terms:
    """The state of the preview. The statement itself is among the signed arguments.

    Attributes:
        moment: What the current time means in its conditions.
        first: The lowest key that matched. `last` is the highest. Both are empty for new rows and secret keys.
        rows: How many rows matched.
        cascaded: How many rows foreign keys would delete with them, or None if those cannot be counted.
        schema: The result of `schema_digest`.
        sample: The digest of the rows on the page. It keeps an agent from testing guesses at masked values.
        replaces: A command that a restored journal lacks, whose marker the approver was told about.
        earlier_runs: How many other commands had run the same statement. Release 0.6.0 did not count them.
        called_code: The result of `called_code_digest`. Release 0.6.0 had none.
    """

    moment: str
    first: Sequence[str]
    last: Sequence[str]
    rows: int
    cascaded: int | None
    schema: str
    sample: str
    replaces: str
    earlier_runs: int | None = None
    called_code: str = ""


def with_margin(rows: int) -> int:
    """Return the most rows that may change if this many were counted. An exact count does not last on a busy table."""
    return rows + rows // _MARGIN_DIVISOR


def called_code_digest(target: Target) -> str:
    """Cover the functions that its triggers call, which decide what else can change."""
    codes = sorted(trigger.called_code for write in target.writes for trigger in write.triggers)
    return hashlib.sha256(ascii(codes).encode()).hexdigest()


def schema_digest(target: Target) -> str:
    """Cover the parts of the schema that decide what the statement does, and what it may read."""
    table = target.table
    names = target.screened.statement.text.names
    columns = [(name, table.columns[name].type, table.columns[name].collation) for name in target.columns]
    links = sorted((link.child.root, link.key.columns, link.rule) for link in target.links)
    triggers = sorted((own.root, each.name, each.code) for each, own in target.triggers.items())
    hidden = sorted(
        (each.root, name)
        for each in target.screened.mentioned.values()
        for name in each.hidden
        if target.source.dialect.name(name) in names
    )
    covered: tuple[object, ...] = (table.root, columns, links, triggers, hidden)
    if target.copy:  # a column that is added meanwhile would be deleted without a copy
        covered += (schema_digest(target.copy), list(table.columns))
    return hashlib.sha256(ascii(covered).encode()).hexdigest()
