"""Declares the two connectors. Every process of a home imports this, so it must not import what runs them."""

from collections.abc import Awaitable, Callable
from typing import Annotated, Any, Final, Literal

from pydantic import BaseModel, ConfigDict, Field

from adapters.database.loading import deferred, load
from adapters.database.postgresql.maintenance.settings import MaintenanceSettings
from remit import Connector, Read, Undo, Write

Report = Literal["sessions", "statements", "tables", "indexes", "sequences", "database"]
Name = Annotated[str, Field(min_length=1, max_length=200, pattern=r"^[^\x00]*$")]
_TABLES_MAX: Final = 50
_INDEX_COLUMNS_MAX: Final = 8
_PACKAGE: Final = "postgresql.maintenance"


class _Arguments(BaseModel):
    model_config = ConfigDict(extra="forbid")


class Activity(_Arguments):
    reports: list[Report] = Field(default=[], max_length=6, description="Omit it for all, as in a health report.")
    table: Name | None = Field(default=None, description="Limits `tables`, `indexes` and `sequences` to one table.")


class Transaction(_Arguments):
    transaction: str = Field(pattern=r"^[0-9]{1,9}-[0-9]{1,18}$", description="From the activity's `sessions`.")


class Tables(_Arguments):
    tables: list[Name] = Field(min_length=1, max_length=_TABLES_MAX)


class OneTable(_Arguments):
    table: Name


class IndexColumn(_Arguments):
    name: Name
    function: Literal["lower", "upper"] | None = Field(default=None, description="Index this function of the column.")
    descending: bool = False


class Index(OneTable):
    columns: list[IndexColumn] = Field(min_length=1, max_length=_INDEX_COLUMNS_MAX)


class TableFacts(BaseModel):
    """What rules can test."""

    table: str


def _run(module: str, name: str) -> Callable[..., Awaitable[Any]]:
    return deferred(name, f"{_PACKAGE}.{module}")


def _steps(module: str, prefix: str = "") -> dict[str, Any]:
    return {step: _run(module, prefix + step) for step in ("preview", "apply", "lookup")}


def _index_title(args: Index, _: MaintenanceSettings) -> str:
    keys = []
    for column in args.columns:
        key = f"{column.function}({column.name})" if column.function else column.name
        keys.append(f"{key} DESC" if column.descending else key)
    return f"Create an index on {args.table} ({', '.join(keys)})"


maintenance: Final = Connector(
    settings=MaintenanceSettings,
    connect=lambda settings: load("Server", f"{_PACKAGE}.server")(settings, "--maintenance"),
    target=MaintenanceSettings.describe,
    check=_run("checks", "check_functions"),
    takes_turns=False,  # any other write may be waiting for the transaction that is to be ended
    instructions="Read the activity before you propose maintenance.",
    tools=[
        Read(
            "activity",
            _run("activity", "read_activity"),
            summary=(
                "Show what a PostgreSQL database is doing: who blocks whom, long transactions, slow statements without "
                "their values, sizes, dead rows, index use and lagging sequences. It needs no approval."
            ),
            arguments=Activity,
        ),
        Write(
            "end_transaction",
            summary=(
                "End one open transaction, such as one that holds a lock. PostgreSQL rolls it back and closes its "
                "connection. A later transaction of that connection is spared. It cannot be undone."
            ),
            arguments=Transaction,
            title=lambda args, _: f"End the transaction of process {args.transaction.partition('-')[0]}",
            max_run_s=0,
            **_steps("transactions"),
        ),
        Write(
            "move_sequences",
            summary=(
                "Move the lagging sequences of these tables forwards to the highest stored ID, as is needed when "
                "inserts fail with a duplicate key after a restore or an import. It cannot be undone."
            ),
            arguments=Tables,
            title=lambda args, _: f"Move the sequences of {', '.join(args.tables)} forwards",
            is_idempotent=True,
            still_shows=_run("sequences", "still_shows"),
            max_run_s=0,
            **_steps("sequences"),
        ),
        Write(
            "analyze",
            summary="Run ANALYZE on a table, which renews the planner's statistics. Reads and writes go on.",
            arguments=OneTable,
            title=lambda args, _: f"Analyze {args.table}",
            is_idempotent=True,
            facts=TableFacts,
            similar=("table",),
            max_run_s=0,
            **_steps("statistics", "analyze_"),
        ),
    ],
)
maintainer: Final = Connector(
    settings=MaintenanceSettings,
    connect=lambda settings: load("Server", f"{_PACKAGE}.server")(settings, "--maintainer LOGIN"),
    target=MaintenanceSettings.describe,
    check=_run("checks", "check_maintainer"),
    diagnose=_run("indexes", "leftover_warnings"),
    clear_expired=_run("indexes", "drop_leftovers"),
    tools=[
        Write(
            "vacuum",
            summary=(
                "Run VACUUM and ANALYZE on a table, so that the space of its dead rows is used again. Reads and writes "
                "go on, and the file does not shrink."
            ),
            arguments=OneTable,
            title=lambda args, _: f"Vacuum {args.table}",
            is_idempotent=True,
            facts=TableFacts,
            similar=("table",),
            max_run_s=0,
            **_steps("statistics", "vacuum_"),
        ),
        Write(
            "create_index",
            summary=(
                "Create a B-tree index without blocking writes. Remit names it, and the undo drops it. A unique or "
                "partial index, or one of another kind, is the job of a migration."
            ),
            arguments=Index,
            title=_index_title,
            is_idempotent=True,
            still_shows=_run("indexes", "still_shows"),
            undo=Undo(max_run_s=0, **_steps("indexes", "undo_")),
            max_run_s=0,
            **_steps("indexes"),
        ),
    ],
)
