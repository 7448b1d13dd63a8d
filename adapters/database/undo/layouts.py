"""Records a table's columns with a write, so that its undo can recognize them after a migration."""

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.settings_tables import name_columns
from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource
from adapters.database.undo.restorer import Restorer

_SAMPLE_ROWS: Final = 16
_DIGEST_CHARS: Final = 8
WITHHELD: Final = "withheld"
"""Stands in a sample for a value that may be secret. Any digest of it would let someone test guesses."""
Sample = Mapping[str, Mapping[str, str]]
"""Short digests of a few rows' values, by the digest of the row's key and by column. Empty values are omitted."""


@dataclass(frozen=True)
class Layout:
    """A table's columns at one time.

    Attributes:
        types: The type of each column, in the table's order. It is an empty string if it was not recorded.
        hidden: The columns that are left out.
        identity: The database's own ID of the table, if it also numbers the columns.
        numbers: The number of each column, which survives a rename and is not used again.
        sample: Shows where the values of a column have gone if the database has no such numbers.
    """

    types: Mapping[str, str]
    hidden: Sequence[str] = ()
    identity: str = ""
    numbers: Mapping[str, int] = field(default_factory=dict)
    sample: Sample = field(default_factory=dict)


async def read_layout(source: RowSource, table: Table) -> Layout:
    """Return a table's layout now."""
    identity, numbers = await Restorer.of(source.session.settings.kind)(source).column_numbers(table)
    types = {name: column.type for name, column in table.columns.items()}
    return Layout(types, table.hidden, identity, numbers, {} if identity else await read_sample(source, table))


async def read_sample(source: RowSource, table: Table) -> Sample:
    """Return the sample of a table's first rows, which locks none of them."""
    if not table.visible_key or "select" not in table.rights:
        return {}
    sample = {}
    settings = name_columns(table.columns)
    for values in await Restorer.of(source.session.settings.kind)(source).value_prefixes(table, _SAMPLE_ROWS):
        row = dict(zip(table.columns, values, strict=True))
        key = _digest([row[name] for name in table.key])
        sample[key] = {
            name: WITHHELD if name in settings or _may_be_secret(source, table, name, value) else _digest(value)
            for name, value in row.items()
            if value
        }
    return sample


def _may_be_secret(source: RowSource, table: Table, name: str, prefix: object) -> bool:
    column = table.columns[name]
    if column.is_hidden or column.is_unreviewed:
        return True
    text = Restorer.of(source.session.settings.kind).prefix_text(str(prefix))
    return bool((table.masker or Masker()).spans(text))


def _digest(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:_DIGEST_CHARS]
