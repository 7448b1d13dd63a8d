"""Declares the connector's tools. Every process of a home imports this, so it must not import what runs them."""

from typing import Annotated, Any, Final, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, model_validator

from adapters.database.file_tables import FileTables
from adapters.database.loading import deferred, load
from remit import Read, Undo, Write

Action = Literal["insert", "update", "delete"]
_QUERY_CHARS_MAX: Final = 100_000
_IGNORED_COLUMNS_MAX: Final = 100
STATEMENTS_MAX: Final = 100
SQL_CHARS_MAX: Final = 2_000_000
LISTED_ROWS_MAX: Final = 20_000
ATTEMPT_S: Final = 270.0
"""The engine's deadline for a write that needs no extra time. It covers predicting the rows, and then writing them."""


class SchemaQuery(BaseModel):
    """The arguments of a look at the schema."""

    tables: str = Field("", max_length=2000, description="Comma-separated names or parts of names. Default: all.")


class Query(BaseModel):
    """The arguments of a read."""

    sql: str = Field(min_length=1, max_length=_QUERY_CHARS_MAX, description="With literal values.")
    export: bool = Field(
        default=False,
        description="Save up to 100,000 rows as a CSV file for the user. You get only their count and a link.",
    )
    files: FileTables = []


def _without_null(schema: dict[str, Any]) -> None:
    """Describe an optional field by its type alone, which keeps the tool list short."""
    own_type, _ = schema.pop("anyOf")
    schema.update(own_type)
    del schema["default"]


class SqlStatement(BaseModel):
    """One statement."""

    model_config = ConfigDict(extra="forbid")

    sql: str = Field(min_length=1, max_length=SQL_CHARS_MAX)
    rows: int | None = Field(
        default=None,
        ge=0,
        lt=2**53,
        description="How many rows you expect it to change, not counting cascades.",
        json_schema_extra=_without_null,
    )
    rows_max: int | None = Field(
        default=None,
        ge=1,
        le=LISTED_ROWS_MAX,
        description="For a recurring job: a ceiling in place of the required `rows`.",
        json_schema_extra=_without_null,
    )

    @model_validator(mode="after")
    def _require_one_count(self) -> Self:
        if (self.rows is None) == (self.rows_max is None):
            raise ValueError("give either `rows` or, in a recurring job, `rows_max`")
        return self

    @property
    def row_limit(self) -> int:
        """The most rows that it may change."""
        return self.rows_max or self.rows or 0

    @property
    def has_ceiling(self) -> bool:
        """Whether it may also change fewer rows, or none."""
        return self.rows_max is not None


class SqlWrite(BaseModel):
    """Statements that run in order, in one transaction."""

    model_config = ConfigDict(extra="forbid")

    title: str = Field(min_length=1, max_length=200, description="What the change is for, in a few words.")
    statements: list[SqlStatement] = Field(min_length=1, max_length=STATEMENTS_MAX)
    files: FileTables = []


class SqlArguments(SqlWrite):
    """Statements that run in one transaction, or one that runs in batches."""

    in_batches: bool = Field(
        default=False,
        description="Run one statement in many short transactions. `rows` may then be 1% off. Not in a plan.",
    )
    ignore_changes_in: list[Annotated[str, Field(min_length=1, max_length=300)]] = Field(
        default=[],
        max_length=_IGNORED_COLUMNS_MAX,
        description="For a DELETE in batches, which skips edited rows: columns whose edits do not count.",
    )

    @model_validator(mode="after")
    def _require_batches(self) -> Self:
        if self.ignore_changes_in and not self.in_batches:
            raise ValueError("`ignore_changes_in` needs `in_batches: true`")
        if self.in_batches and any(each.has_ceiling for each in self.statements):
            raise ValueError("`in_batches` needs `rows` instead of `rows_max`")
        if self.in_batches and self.files:
            raise ValueError("`in_batches` cannot use `files`, whose rows fit into one transaction with an undo")
        return self


class SqlFacts(BaseModel):
    """What rules can test."""

    tables: list[str]
    statements: list[Action]
    columns: list[str]
    rows: int


def _ceilings(args: SqlWrite) -> dict[str, int]:
    if not any(each.has_ceiling for each in args.statements):
        return {}
    return {"rows": sum(each.row_limit for each in args.statements)}


SCHEMA_READ: Final = Read(
    "schema",
    deferred("read_schema"),
    summary="List the database's tables with their columns, keys, indexes and comments. It needs no approval.",
    arguments=SchemaQuery,
)
SQL_READ: Final = Read(
    "sql",
    deferred("run_query"),
    summary=(
        "Run one SELECT, EXPLAIN or SHOW. It needs no approval and cannot change anything. Every value is exact text, "
        "or null. A long result is cut, and then has `truncated`. "
        "SHOW FILES lists the CSV and XLSX files that you were given, with their first lines."
    ),
    arguments=Query,
    is_export=lambda args: args.export,
)
SQL_UNDO: Final = Undo(
    preview=deferred("SQL_TOOL.undo.preview"),
    apply=deferred("SQL_TOOL.undo.apply"),
    lookup=deferred("SQL_TOOL.undo.lookup"),
    written_values=deferred("SQL_TOOL.undo.written_values"),
    in_parts=True,
    timeout_s=ATTEMPT_S,
    max_run_s=0,
)
_BATCHES_ADVICE: Final = (
    f"Above {LISTED_ROWS_MAX:,} rows, one transaction cannot be undone: set `in_batches` instead of splitting the "
    "work. That takes one approval, and can be undone."
)
SQL_CHANGE: Final = Write(
    "sql",
    summary=(
        "Run INSERT, UPDATE and DELETE statements in order, in one transaction. Send a whole task in one call. "
        "A wrong `rows` is refused. The approver sees the rows before and after. "
        "A later statement can find a new row with a subquery. "
    )
    + _BATCHES_ADVICE,
    arguments=SqlArguments,
    title=lambda args, _: args.title,
    preview=deferred("SQL_TOOL.preview"),
    dry_run=deferred("SQL_TOOL.dry_run"),
    save=lambda call: load("SQL_TOOL.save")(call),
    apply=deferred("SQL_TOOL.apply"),
    lookup=deferred("SQL_TOOL.lookup"),
    undo=SQL_UNDO,
    timeout_s=ATTEMPT_S,
    max_run_s=0,
    labels=("title",),
    is_idempotent=lambda args: load("SQL_TOOL.is_idempotent")(args),
    still_shows=deferred("SQL_TOOL.still_shows"),
    normal_form=lambda args, settings: load("normal_form")(args.statements, settings.kind, args.files),
    files=lambda args: [each.ref for each in args.files],
    facts=SqlFacts,
    similar=("tables", "statements", "columns", "rows"),
    ceilings=_ceilings,
)
