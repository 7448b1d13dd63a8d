"""What setup reads from a database's catalog."""

from dataclasses import dataclass

from adapters.database.settings import MARKER_TABLE


@dataclass(frozen=True)
class Relation:
    """A table, view or sequence.

    Attributes:
        parents: The tables of which it is a partition or a child.
        sources: The columns that a view reads, each as schema, table and column.
    """

    schema: str
    name: str
    is_sequence: bool = False
    has_row_security: bool = False
    is_grantable: bool = True
    is_of_extension: bool = False
    columns: tuple[str, ...] = ()
    parents: tuple[tuple[str, str], ...] = ()
    sources: tuple[tuple[str, str, str], ...] = ()

    @property
    def label(self) -> str:
        """Its name as `leave_out` spells it."""
        return f"{self.schema}.{self.name}"

    @property
    def column_labels(self) -> list[str]:
        """Its columns' names as `leave_out` spells them."""
        return [f"{self.label}.{column}" for column in self.columns]

    @property
    def is_internal(self) -> bool:
        """Whether it belongs to an extension or to Remit, and so gets no grants."""
        return self.is_of_extension or self.name == MARKER_TABLE

    @property
    def is_offered(self) -> bool:
        """Whether agents get it unless it is left out."""
        return not (self.is_sequence or self.is_internal)
