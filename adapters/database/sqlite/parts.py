"""The class that implements each `Part` for SQLite."""

from adapters.database.batches.batcher import Batcher
from adapters.database.connection.errors import Errors
from adapters.database.connection.replica_lag import ReplicaLag
from adapters.database.connection.session import Session
from adapters.database.files.literals import FileLiterals
from adapters.database.following.granter import Granter
from adapters.database.marker_table import MarkerTable
from adapters.database.parts import Part
from adapters.database.preview.clock import Clock
from adapters.database.preview.inserts import Derivations
from adapters.database.preview.screening import StatementChecks
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.privacy.masks import Masks
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.relations import SecretSources
from adapters.database.privacy.samples import SampleSql
from adapters.database.privacy.screening import SecretColumns
from adapters.database.reads.reader import Reader
from adapters.database.reads.schema import Schema
from adapters.database.rows.catalog import Catalog
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.hidden_errors import HiddenErrors
from adapters.database.sets.storage import SetStorage
from adapters.database.setup.doctor import Doctor
from adapters.database.setup.plan import Setup
from adapters.database.side_effects.monitor import Monitor
from adapters.database.statement.text import Lexer
from adapters.database.undo.restorer import Restorer
from adapters.database.write.runner import StatementRunner


def implementation_of(part: type[Part]) -> type[Part] | None:  # noqa: C901, PLR0911, PLR0912, PLR0915 - a flat table
    """Import only the class that is asked for, so that parsing a statement or a setting loads no driver."""
    if part is Batcher:
        from adapters.database.sqlite.batcher import SqliteBatcher

        return SqliteBatcher
    if part is Catalog:
        from adapters.database.sqlite.catalog import SqliteCatalog

        return SqliteCatalog
    if part is Clock:
        from adapters.database.sqlite.clock import SqliteClock

        return SqliteClock
    if part is Derivations:
        from adapters.database.sqlite.derivation import SqliteDerivations

        return SqliteDerivations
    if part is Dialect:
        from adapters.database.sqlite.dialect import SqliteDialect

        return SqliteDialect
    if part is Doctor:
        from adapters.database.sqlite.setup.doctor import SqliteDoctor

        return SqliteDoctor
    if part is Errors:
        from adapters.database.sqlite.errors import SqliteErrors

        return SqliteErrors
    if part is FileLiterals:
        from adapters.database.sqlite.file_literals import SqliteFileLiterals

        return SqliteFileLiterals
    if part is Granter:
        from adapters.database.sqlite.setup.granter import SqliteGranter

        return SqliteGranter
    if part is HiddenErrors:
        from adapters.database.sqlite.hidden_errors import SqliteHiddenErrors

        return SqliteHiddenErrors
    if part is Lexer:
        from adapters.database.sqlite.text import SqliteLexer

        return SqliteLexer
    if part is MarkerTable:
        from adapters.database.sqlite.marker_table import SqliteMarkerTable

        return SqliteMarkerTable
    if part is Masks:
        from adapters.database.sqlite.masks import SqliteMasks

        return SqliteMasks
    if part is Monitor:
        from adapters.database.sqlite.side_effects import SqliteMonitor

        return SqliteMonitor
    if part is ProbeSql:
        from adapters.database.sqlite.probe_sql import SqliteProbeSql

        return SqliteProbeSql
    if part is Reader:
        from adapters.database.sqlite.reads import SqliteReader

        return SqliteReader
    if part is ReplicaLag:
        from adapters.database.sqlite.replica_lag import SqliteReplicaLag

        return SqliteReplicaLag
    if part is Restorer:
        from adapters.database.sqlite.restorer import SqliteRestorer

        return SqliteRestorer
    if part is SampleSql:
        from adapters.database.sqlite.setup.sampling import SqliteSampleSql

        return SqliteSampleSql
    if part is Schema:
        from adapters.database.sqlite.schema import SqliteSchema

        return SqliteSchema
    if part is SecretColumns:
        from adapters.database.sqlite.secret_columns import SqliteSecretColumns

        return SqliteSecretColumns
    if part is SecretSources:
        from adapters.database.sqlite.secret_sources import SqliteSecretSources

        return SqliteSecretSources
    if part is Session:
        from adapters.database.sqlite.session import SqliteSession

        return SqliteSession
    if part is SetStorage:
        from adapters.database.sqlite.set_storage import SqliteSetStorage

        return SqliteSetStorage
    if part is Setup:
        from adapters.database.sqlite.setup.preparation import SqliteSetup

        return SqliteSetup
    if part is StatementChecks:
        from adapters.database.sqlite.statement_checks import SqliteStatementChecks

        return SqliteStatementChecks
    if part is StatementRunner:
        from adapters.database.sqlite.runner import SqliteRunner

        return SqliteRunner
    if part is WriteChecks:
        from adapters.database.sqlite.write_checks import SqliteWriteChecks

        return SqliteWriteChecks
    return None
