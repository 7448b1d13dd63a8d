"""What following needs from a database."""

from abc import abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from adapters.database.connection.client import Database
from adapters.database.parts import Part
from adapters.database.settings import Settings
from adapters.database.setup.copies import DataFlow
from adapters.database.setup.sampling import Sampling
from adapters.database.setup.survey import Relation
from remit import Rejected

OTHER_GENERATION: Final = "Remit is running with other settings than those of the latest setup"
"""The error of the routine that grants."""
REVISION: Final = "revision 2"
"""Part of that routine's code. It changes when the routine gets stricter, so that `remit doctor` finds older ones."""


def outdated_routine(settings: Settings) -> Rejected:
    """Return the warning about a routine that lacks the current limits."""
    return Rejected(
        "reachable_by_reads",
        f"The routine that follows migrations is outdated. With the password of {settings.granter}, it can grant more "
        f"than setup allows, such as a view of a left-out table. Run `{settings.setup_command}` to replace it.",
    )


class Obstacle(NamedTuple):
    """Why Remit cannot follow a part of a migration. An empty `fix` stands for running setup again."""

    cause: str
    fix: str = ""


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """The schema and the reader's rights.

    Attributes:
        readable: The dotted names of the columns that the reader can read.
        whole_tables: The labels of the tables on which its grant covers all columns, including future ones.
        table_ids: The new value of that setting.
        old_columns: The columns that existed at the previous snapshot, under any name. None if that is unknown.
        ungrantable: Why no right can be granted, by the label of the table.
    """

    relations: Sequence[Relation]
    flow: DataFlow
    readable: Collection[str]
    whole_tables: Collection[str] = ()
    table_ids: str = ""
    old_columns: Collection[str] | None = None
    ungrantable: Mapping[str, Obstacle] = field(default_factory=dict)


class ReaderChange(NamedTuple):
    """A change of the reader's rights on one table. Empty columns stand for the whole table, and None for nothing."""

    table: Relation
    revoked: Sequence[str] | None
    granted: Sequence[str] | None


class Granter(Part):
    """Reads a schema and changes the logins' rights. The plain methods block, and raise the driver's errors.

    Attributes:
        obstacles: What it could not grant.
    """

    def __init__(self, configured: Settings) -> None:
        self.configured = configured
        self.obstacles: list[Obstacle] = []

    @abstractmethod
    async def fingerprint(self, client: Database) -> str:
        """Return a text that changes with the schema. It must be cheap."""

    @abstractmethod
    def snapshot(self, earlier: Settings) -> Snapshot:
        """Read the catalog. It comes before the methods below."""

    @abstractmethod
    def sample(self, settings: Settings) -> Sampling:
        """Sample the undecided columns without the reader."""

    def grant_writer(self, settings: Settings, tables: Sequence[Relation]) -> None:
        """Give the writer its rights on these tables."""

    def change_reader(self, changes: Sequence[ReaderChange]) -> None:
        """Revoke and grant the reader's rights."""

    def grant_needs(self, settings: Settings) -> None:
        """Grant what the triggers, defaults and cascades of the usable tables need."""
