"""What the search before a statement has learned about where its values can come from."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.settings_tables import SettingsTable
from adapters.database.privacy.statement_reach import Reach

_JUDGES_MAX: Final = 4


@dataclass
class Origins:
    """The origins of one statement's values. Names are in lower case.

    Attributes:
        stored: The columns of the tables that it reaches.
        strings: Those that are neither arrays nor rows.
        sources: Those in which secrets were found.
        changed_sources: The columns in which the rows that it changes have secrets.
        unjudged: The columns that it uses and whose values must be judged one by one, as no sample cleared them.
        clear_generated: The generated columns that are shown to have no part of a secret, by their exact full names.
        is_opaque: It uses a view whose tables Remit cannot tell or cannot read.
        is_undo: The values are restored, and not computed.
    """

    reach: Reach | None = None
    stored: set[str] = field(default_factory=set)
    strings: set[str] = field(default_factory=set)
    sources: set[str] = field(default_factory=set)
    changed_sources: set[str] = field(default_factory=set)
    unjudged: Sequence[SampledColumn] = ()
    settings_tables: Sequence[SettingsTable] = ()
    clear_generated: Collection[tuple[str, str, str]] = ()
    is_opaque: bool = False
    is_undo: bool = False

    def is_stored(self, name: str) -> bool:
        """Return whether a result's column of this name has the values of a table's column of that name."""
        return self.reach is not None and name.lower() in self.stored and not self.reach.may_rename_to(name)

    def likeliest_unjudged(self) -> list[SampledColumn]:
        """Return the columns by whose names a computed value is judged."""
        return sorted(self.unjudged, key=lambda column: not column.is_suspect)[:_JUDGES_MAX]
