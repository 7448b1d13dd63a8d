"""What a running process has learned about columns from their values. It is kept only in memory."""

from dataclasses import dataclass, field


@dataclass
class Verdicts:
    """The verdicts of one database, which its replica shares.

    Attributes:
        secret: The readable columns that hold secrets, by schema, table and column.
        ordinary: The columns with enough values to rule that out.
        name_columns: For each settings table that was recognized by its keys, the column that names each value column.
        unrevoked: The dotted names of left-out columns that the database may still let the reader read.
    """

    secret: set[tuple[str, str, str]] = field(default_factory=set)
    ordinary: set[tuple[str, str, str]] = field(default_factory=set)
    name_columns: dict[tuple[str, str], dict[str, str]] = field(default_factory=dict)
    unrevoked: frozenset[str] = frozenset()
