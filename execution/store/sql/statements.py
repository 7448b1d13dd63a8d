"""Precompiled SQL for the hot path, executed directly on the driver's cursor.

Executing a SQLAlchemy construct was measured at 40 µs against 5 µs on the cursor, and each commit runs about ten. Fixed
statements are therefore compiled once per dialect, with SQLite's `IN` lists padded to a few sizes. Driver errors are
still raised as SQLAlchemy errors. The cursor does not begin a transaction, so the caller must.
"""

from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from importlib import import_module
from typing import Any, Final

from sqlalchemy import (
    ARRAY,
    Connection,
    Dialect,
    Executable,
    Table,
    Text,
    any_,
    bindparam,
    case,
    create_engine,
    delete,
    func,
    insert,
    literal_column,
    null,
    select,
    update,
)
from sqlalchemy.exc import DBAPIError, NoResultFound
from sqlalchemy.sql.elements import ColumnElement

from execution.core.command import Command
from execution.store import schema
from execution.store.connection import Statement
from execution.store.sql import bulk, rows

COLUMN_SETS_MAX: Final = 256
"""The maximum number of column sets that get their own cached UPDATE."""
IN_SIZES: Final = (1, 4, 16, 64, 256, 1024)
"""How many values an `IN` list holds; longer lists are asked for in several statements."""
_AS_ARRAY: Final = 0
"""Stands for the size of PostgreSQL's only statement, which takes any number of values as one array."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GuardedUpdate:
    """A version-checked UPDATE and its column getter. The id and expected version follow the column values."""

    text: str
    values: Callable[[Command], rows.Values]


class CompiledStatements:
    """All fixed statements for one dialect. A write is compiled on first use, because many processes only read.

    `shapes` has an entry for each write that has been compiled.
    """

    def __init__(self, dialect: Dialect) -> None:
        positional = "qmark" if dialect.name == "sqlite" else "format"
        self._dialect: Dialect = type(dialect)(paramstyle=positional)  # type: ignore[call-arg]  # untyped in the base
        self.shapes: dict[str, bulk.WriteShape] = {}
        self._guarded: dict[frozenset[str], GuardedUpdate] = {}
        authority = schema.AUTHORITY.c
        self.share_authority = self._compile_to_sql(
            select(authority.revision, select(schema.STORE_META.c.clock_high_ms).scalar_subquery())
            .where(authority.id == 1)
            .with_for_update(read=True),
            (),
            inline=True,
        )
        grants, approvals, locks = schema.GRANTS.c, schema.APPROVALS.c, schema.LOCKS.c
        self.restrictions = self._compile_select_in(schema.RESTRICTIONS.c.scope, schema.RESTRICTIONS.c.scope)
        self.grants = self._compile_select_in(
            grants.root_id, grants.root_id, grants.grant_until_ms, grants.policy_hash, grants.details
        )
        self.approvals = self._compile_select_in(
            approvals.approval_id,
            approvals.approval_id,
            approvals.root_id,
            approvals.state,
            approvals.request_digest,
            approvals.expires_at_ms,
        )
        self.saga_commands = self._compile_select_by_root(rows.COMMAND, "position")
        self.saga_attempts = self._compile_select_by_root(rows.ATTEMPT, "fenced_at_ms", "attempt_id")
        self.saga_approvals = self._compile_select_by_root(rows.APPROVAL, "requested_at_ms", "approval_id")
        self.saga_reviews = self._compile_select_by_root(rows.REVIEW, "opened_at_ms", "review_id")
        self.command_by_key, self.workflow_roots = self._compile_lookups(rows.COMMAND.table)
        self.lock_owners = self._compile_select_in(
            locks.resource, locks.tenant, locks.resource, locks.owner, within=locks.tenant
        )

    @property
    def dialect(self) -> Dialect:
        """The dialect with positional parameters, which the driver's statements need."""
        return self._dialect

    @cached_property
    def insert_command(self) -> str:
        return self._compile_insert(rows.COMMAND.table, rows.COMMAND.columns)

    @cached_property
    def insert_event(self) -> str:
        return self._compile_insert(schema.EVENTS, rows.EVENT_COLUMNS)

    @cached_property
    def insert_attempt(self) -> str:
        return self._compile_insert(rows.ATTEMPT.table, rows.ATTEMPT.columns)

    @cached_property
    def update_attempt(self) -> str:
        return self._compile_update(rows.ATTEMPT, rows.ATTEMPT.mutable, ("attempt_id",))

    @cached_property
    def insert_approval(self) -> str:
        return self._compile_insert(schema.APPROVALS, rows.APPROVAL.columns)

    @cached_property
    def update_approval(self) -> str:
        return self._compile_update(rows.APPROVAL, rows.APPROVAL.mutable, ("approval_id",))

    @cached_property
    def insert_review(self) -> str:
        return self._compile_insert(schema.REVIEWS, rows.REVIEW.columns)

    @cached_property
    def update_review(self) -> str:
        return self._compile_update(rows.REVIEW, rows.REVIEW.mutable, ("review_id",))

    @cached_property
    def insert_outbox(self) -> str:
        return self._compile_insert(schema.OUTBOX, ("topic", "root_id"))

    @cached_property
    def insert_lock(self) -> str:
        return self._compile_insert(schema.LOCKS, ("tenant", "resource", "owner"))

    @cached_property
    def delete_locks(self) -> str:
        text = self._compile_to_sql(
            delete(schema.LOCKS).where(schema.LOCKS.c.owner == bindparam("owner_")), ("owner_",)
        )
        self.shapes[text] = bulk.WriteShape(schema.LOCKS, keys=("owner",))
        return text

    @cached_property
    def upsert_artifact(self) -> str:
        return self._compile_upsert(
            schema.ARTIFACTS,
            lambda old, new: {
                "content": func.coalesce(old.content, new.content),
                "created_at_ms": new.created_at_ms,
                "erased_at_ms": null(),
            },
        )

    @cached_property
    def touch_artifact(self) -> str:
        return self._compile_artifact_timestamp_update()

    @cached_property
    def upsert_attachment(self) -> str:
        return self._compile_upsert(schema.ATTACHMENTS, lambda old, new: {"seq": new.seq})

    @cached_property
    def insert_command_person(self) -> str:
        return self._compile_insert(schema.COMMAND_PEOPLE, ("root_id", "person"))

    @cached_property
    def insert_grant(self) -> str:
        return self._compile_insert(schema.GRANTS, tuple(schema.GRANTS.columns.keys()))

    @cached_property
    def count_token_use(self) -> str:
        return self._compile_upsert(
            schema.TOKEN_USES,
            lambda old, new: {"used": old.used + new.used, "last_use_at_ms": new.last_use_at_ms},
            lambda old, new: (old.used < old.max_uses) & (old.used < new.max_uses),
        )

    @cached_property
    def count_usage(self) -> str:
        return self._compile_usage_count()

    @cached_property
    def _guarded_whole(self) -> GuardedUpdate:
        return self._guarded_update(rows.COMMAND.mutable)

    def _compile_lookups(self, table: Table) -> tuple[str, str]:
        """Compile admission's queries: the command with a key, and the sagas on an object."""
        c, tenant = table.c, table.c.tenant == bindparam("tenant_")
        by_key = select(table).where(tenant, c.idempotency_key == bindparam("key_"))
        roots = select(table).where(tenant, c.workflow_id == bindparam("workflow_"), c.parent_id.is_(None))
        return self._compile_to_sql(by_key, ("tenant_", "key_")), self._compile_to_sql(roots, ("tenant_", "workflow_"))

    def _compile_upsert(
        self,
        table: Table,
        changes: Callable[[Any, Any], Mapping[str, Any]],
        condition: Callable[[Any, Any], ColumnElement[bool]] | None = None,
    ) -> str:
        """Compile an INSERT that updates an existing row instead. Both functions get the old and the new columns."""
        names = tuple(table.columns.keys())
        fresh = _dialect_insert(self._dialect)(table).values({name: bindparam(name) for name in names})
        set_, where = changes(table.c, fresh.excluded), condition and condition(table.c, fresh.excluded)
        return self._compile_to_sql(
            fresh.on_conflict_do_update(index_elements=table.primary_key, set_=set_, where=where), names
        )

    def _compile_artifact_timestamp_update(self) -> str:
        """Compile the statement that refreshes an artifact's timestamp."""
        a = schema.ARTIFACTS
        here = update(a).where(a.c.sha256 == bindparam("sha256_"), a.c.content.is_not(None))
        return self._compile_to_sql(here.values(created_at_ms=bindparam("created_at_ms")), ("created_at_ms", "sha256_"))

    def _compile_usage_count(self) -> str:
        """Compile the statement that counts a proposal. The first of each day resets the daily counters."""

        def usage_column_updates(old: Any, new: Any) -> dict[str, Any]:
            today = {
                name: case((old.day == new.day, old[name]), else_=literal_column("0")) + new[name]
                for name in ("proposals", "content_bytes")
            }
            return {"day": new.day, **today, "open_most": old.open_most + new.proposals}

        return self._compile_upsert(schema.USAGE, usage_column_updates)

    def query(self, statement: Executable, names: Sequence[str]) -> tuple[str, rows.Values]:
        """Return the SQL and any constants that follow its parameters, such as an offset."""
        compiled = statement.compile(dialect=self._dialect)  # type: ignore[attr-defined]  # every clause has it
        order = tuple(compiled.positiontup or ())
        if order[: len(names)] != tuple(names):
            raise AssertionError(f"compiled order {order} does not begin with {tuple(names)}")
        return str(compiled), tuple(compiled.params[name] for name in order[len(names) :])

    def _compile_to_sql(self, statement: Executable, names: Sequence[str], *, inline: bool = False) -> str:
        kwargs = {"literal_binds": True} if inline else {}
        compiled = statement.compile(dialect=self._dialect, compile_kwargs=kwargs)  # type: ignore[attr-defined]  # every clause has it
        order = tuple(compiled.positiontup or ())
        if order != tuple(names):
            raise AssertionError(f"compiled order {order} is not {tuple(names)}")
        return str(compiled)

    def _compile_insert(self, table: Table, columns: Sequence[str]) -> str:
        text = self._compile_to_sql(insert(table).inline().values({name: bindparam(name) for name in columns}), columns)
        self.shapes[text] = bulk.WriteShape(table, tuple(columns))
        return text

    def _compile_update(self, mapped: rows.RowMapping[Any], columns: Sequence[str], keys: Sequence[str]) -> str:
        table = mapped.table
        where = [table.c[key] == bindparam(f"{key}_") for key in keys]
        statement = update(table).where(*where).values({name: bindparam(name) for name in columns})
        text = self._compile_to_sql(statement, [*columns, *(f"{key}_" for key in keys)])
        self.shapes[text] = bulk.WriteShape(table, tuple(columns), tuple(keys))
        return text

    def guarded_update(self, changed: frozenset[str]) -> GuardedUpdate:
        """Return the version-checked UPDATE for these columns, or for all if none are given.

        Every named column and its indexes add cost, even if unchanged. Workers use a few dozen column sets; beyond
        the cache limit the whole row is written.
        """
        found = self._guarded.get(changed)
        if found is None:
            if changed & rows.IMMUTABLE:
                raise AssertionError(f"written once: {sorted(changed & rows.IMMUTABLE)}")
            if not changed or len(self._guarded) >= COLUMN_SETS_MAX:
                return self._guarded_whole
            columns = [name for name in rows.COMMAND.mutable if name in changed]
            found = self._guarded[changed] = self._guarded_update(columns)
        return found

    def _guarded_update(self, columns: Sequence[str]) -> GuardedUpdate:
        text = self._compile_update(rows.COMMAND, columns, ("command_id", "version"))
        return GuardedUpdate(text=text, values=rows.COMMAND.column_values_getter(columns))

    def _compile_select_by_root(self, mapped: rows.RowMapping[Any], *order: str) -> str:
        table = mapped.table
        wanted = select(table).where(table.c.root_id == bindparam("root")).order_by(*(table.c[name] for name in order))
        return self._compile_to_sql(wanted, ("root",))

    def _compile_select_in(
        self, key: ColumnElement[Any], *columns: ColumnElement[Any], within: ColumnElement[Any] | None = None
    ) -> dict[int, str]:
        query = select(*columns)
        conditions = () if within is None else (within == bindparam("within"),)
        names = () if within is None else ("within",)
        if self._dialect.name != "sqlite":
            is_wanted = key == any_(bindparam("values", type_=ARRAY(Text)))
            return {_AS_ARRAY: self._compile_to_sql(query.where(is_wanted, *conditions), ("values", *names))}
        statements = {}
        for size in IN_SIZES:
            # Compiling thousands of bound parameters would take a tenth of a second in every process.
            placeholders: ColumnElement[str] = literal_column(", ".join("?" * size))
            statements[size] = self._compile_to_sql(query.where(key.in_([placeholders]), *conditions), names)
        return statements


_COMPILED: Final[dict[str, CompiledStatements]] = {}


def for_connection(conn: Connection) -> CompiledStatements:
    """The statements of this connection's dialect."""
    dialect = conn.dialect
    found = _COMPILED.get(dialect.name)
    if found is None:
        found = _COMPILED[dialect.name] = CompiledStatements(dialect)
    return found


def compile_for_sqlite() -> None:
    """Compile the statements now, without a connection, so that forked processes share them."""
    dialect = create_engine("sqlite://").dialect
    if dialect.name not in _COMPILED:
        _COMPILED[dialect.name] = CompiledStatements(dialect)
    for name, member in vars(CompiledStatements).items():
        if isinstance(member, cached_property):
            getattr(_COMPILED[dialect.name], name)


class CompiledQuery:
    """A fixed statement: built once at import with its parameters by `names` in order, compiled once per dialect."""

    def __init__(self, statement: Executable, *names: str) -> None:
        self._statement = statement
        self._names = names
        self._compiled: dict[str, tuple[str, rows.Values]] = {}

    def rows(self, conn: Connection, *values: Any) -> Sequence[Any]:
        """All rows, as the driver gives them: plain tuples, booleans as numbers on SQLite."""
        return fetch(conn, *self.bound(conn, *values))

    def bound(self, conn: Connection, *values: Any) -> Statement:
        """Return the statement with these values, to be executed later."""
        text, constants = self._compiled_for_dialect(conn)
        return text, (*values, *constants)

    def first(self, conn: Connection, *values: Any) -> Any:
        """The first row, None when there is none."""
        return next(iter(self.rows(conn, *values)), None)

    def one(self, conn: Connection, *values: Any) -> Any:
        """The row of a query that always has one. Raises NoResultFound, which ends a rehearsal (see `read_ahead`)."""
        row = self.first(conn, *values)
        if row is None:
            raise NoResultFound("a row of the journal is missing")
        return row

    def write(self, conn: Connection, *each: tuple[Any, ...]) -> int:
        """Execute the statement once per value tuple, and return the number of rows changed."""
        text, constants = self._compiled_for_dialect(conn)
        return execute_many(conn, text, [(*values, *constants) for values in each])

    def _compiled_for_dialect(self, conn: Connection) -> tuple[str, tuple[Any, ...]]:
        found = self._compiled.get(conn.dialect.name)
        if found is None:
            found = self._compiled[conn.dialect.name] = for_connection(conn).query(self._statement, self._names)
        return found


def execute_many(conn: Connection, statement: str, values: Sequence[rows.Values]) -> int:
    """Execute for every tuple of values; the number of rows changed in all."""
    if not values:
        return 0
    if conn.dialect.name != "sqlite" and len(values) == 1:
        return execute_one(conn, statement, values[0])
    cursor = conn.connection.cursor()
    try:
        cursor.executemany(statement, values)
        return cursor.rowcount
    except _driver_error(conn) as error:
        raise _wrap_driver_error(conn, statement, error) from error
    finally:
        cursor.close()


def write_all(conn: Connection, writes: Sequence[tuple[str, Sequence[rows.Values]]]) -> bool:
    """Execute fixed statements in order, each for its rows. Stop and return False if an UPDATE misses a row."""
    shapes, writes = for_connection(conn).shapes, [write for write in writes if write[1]]
    if conn.dialect.name == "sqlite" or not writes:
        return all(
            execute_many(conn, text, values) == len(values) or not shapes[text].is_update for text, values in writes
        )
    combined = bulk.bulk_statement(tuple(shapes[text] for text, _ in writes))
    return bool(fetch(conn, combined, [bulk.JsonRows(values) for _, values in writes])[0][0])


def execute_control(conn: Connection, script: str) -> None:
    """Execute transaction control, such as a savepoint. On PostgreSQL it may be several statements."""
    cursor = conn.connection.cursor()
    try:
        cursor.execute(script)
    except _driver_error(conn) as error:
        raise _wrap_driver_error(conn, script, error) from error
    finally:
        cursor.close()


def control_later(conn: Connection, statement: str) -> None:
    """Like `execute_control`, but on PostgreSQL the statement travels with the next one."""
    if _is_pipelined(conn):
        pipeline_of(conn).queued.append((statement, ()))
    else:
        execute_control(conn, statement)


def execute_one(conn: Connection, statement: str, values: rows.Values = ()) -> int:
    """Execute once; the number of rows changed."""
    if _is_pipelined(conn):
        return int(_call_pipeline(conn, pipeline_of(conn).send, [(statement, tuple(values))])[0].rowcount)
    cursor = conn.connection.cursor()
    try:
        cursor.execute(statement, values)
        return cursor.rowcount
    except _driver_error(conn) as error:
        raise _wrap_driver_error(conn, statement, error) from error
    finally:
        cursor.close()


def fetch(conn: Connection, statement: str, values: Sequence[Any] = ()) -> Sequence[Any]:
    """All rows of a query, as plain tuples."""
    if _is_pipelined(conn):
        return _call_pipeline(conn, pipeline_of(conn).fetch, [(statement, tuple(values))])[0]
    cursor = conn.connection.cursor()
    try:
        cursor.execute(statement, values)
        return cursor.fetchall()
    except _driver_error(conn) as error:
        raise _wrap_driver_error(conn, statement, error) from error
    finally:
        cursor.close()


def fetch_each(conn: Connection, queries: Sequence[Statement]) -> Iterator[Sequence[Any]]:
    """Yield each query's rows. PostgreSQL answers all in one round trip, and SQLite only those that are consumed."""
    if _is_pipelined(conn):
        return iter(_call_pipeline(conn, pipeline_of(conn).fetch, queries))
    return (fetch(conn, *query) for query in queries)


def fetch_and_commit(conn: Connection, queries: Sequence[Statement]) -> list[Sequence[Any]]:
    """Return each query's rows, and end the PostgreSQL transaction in the same round trip."""
    return _call_pipeline(conn, pipeline_of(conn).fetch_and_commit, queries)


def send_together(conn: Connection, statements: Sequence[Statement]) -> None:
    """Execute statements on PostgreSQL in one round trip. It skips those that follow a failure."""
    _call_pipeline(conn, pipeline_of(conn).send, statements)


class Pipeline:
    """A driver's connection that sends several statements in one round trip. `PipelinedConnection` implements it.

    It is declared here so that a process with a SQLite journal does not import psycopg.
    """

    queued: list[Statement]
    """The statements that travel with the next round trip."""

    @abstractmethod
    def send(self, statements: Sequence[Statement]) -> list[Any]:
        """Execute the queue and these statements, and return the statements' results."""

    @abstractmethod
    def fetch(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        """Return each query's rows."""

    @abstractmethod
    def fetch_and_commit(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        """Return each query's rows, and end the transaction."""


def pipeline_of(conn: Connection) -> Pipeline:
    """Return the driver's connection to a PostgreSQL journal."""
    driver: object = conn.connection.dbapi_connection
    assert isinstance(driver, Pipeline)
    return driver


def _is_pipelined(conn: Connection) -> bool:
    driver: object = conn.connection.dbapi_connection
    return isinstance(driver, Pipeline)


def _call_pipeline[T](
    conn: Connection, method: Callable[[Sequence[Statement]], T], statements: Sequence[Statement]
) -> T:
    """Call a method of the pipeline, and raise the driver's errors as SQLAlchemy's."""
    try:
        return method(statements)
    except _driver_error(conn) as error:
        raise _wrap_driver_error(conn, statements[-1][0] if statements else "", error) from error


def _driver_error(conn: Connection) -> type[Exception]:
    return conn.dialect.loaded_dbapi.Error


def _wrap_driver_error(conn: Connection, statement: str, error: Exception) -> BaseException:
    wrapped: BaseException = DBAPIError.instance(statement, None, error, _driver_error(conn), dialect=conn.dialect)
    return wrapped


def fetch_in(conn: Connection, statements: dict[int, str], wanted: Sequence[str], *within: str) -> Iterator[Any]:
    """The rows whose key is one of `wanted`."""
    for query in fetch_in_queries(statements, wanted, *within):
        yield from fetch(conn, *query)


def fetch_in_queries(statements: dict[int, str], wanted: Sequence[str], *within: str) -> Iterator[Statement]:
    """Yield the queries that `fetch_in` executes."""
    if wanted and _AS_ARRAY in statements:
        yield statements[_AS_ARRAY], (_array_text(wanted), *within)
        return
    most = IN_SIZES[-1]
    for start in range(0, len(wanted), most):
        chunk = wanted[start : start + most]
        size = next(size for size in IN_SIZES if size >= len(chunk))
        yield statements[size], (*chunk, *((chunk[-1],) * (size - len(chunk))), *within)


def _array_text(values: Sequence[str]) -> str:
    """Return a PostgreSQL array as text. Unlike a list, text lets `read_ahead` combine and look up the query."""
    escaped = [value.replace("\\", "\\\\").replace('"', '\\"') for value in values]
    return '{"' + '","'.join(escaped) + '"}'


def insert_new(conn: Connection, table: Table, values: Mapping[str, Any]) -> bool:
    """Insert a row unless one of that identity is there; whether it was inserted."""
    fresh = _dialect_insert(conn.dialect)(table).values(**values).on_conflict_do_nothing()
    return conn.execute(fresh, execution_options={"preserve_rowcount": True}).rowcount == 1


def insert_missing(conn: Connection, table: Table, rows: Sequence[Mapping[str, Any]]) -> None:
    """Insert those of the rows whose identity is not there yet."""
    conn.execute(_dialect_insert(conn.dialect)(table).on_conflict_do_nothing(), rows)


def _dialect_insert(dialect: Dialect) -> Any:
    """Return the dialect's INSERT with ON CONFLICT support. Only that dialect is imported, to speed up startup."""
    return import_module(f"sqlalchemy.dialects.{dialect.name}").insert
