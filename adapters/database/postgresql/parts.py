"""The class that implements each `Part` for PostgreSQL."""

from adapters.database.batches.batcher import Batcher
from adapters.database.connection.control import Control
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
from adapters.database.setup.replica import ReplicaSetup
from adapters.database.side_effects.monitor import Monitor
from adapters.database.statement.text import Lexer
from adapters.database.undo.restorer import Restorer
from adapters.database.write.runner import StatementRunner


def implementation_of(part: type[Part]) -> type[Part] | None:  # noqa: C901, PLR0911, PLR0912, PLR0915 - a flat table
    """Import only the class that is asked for, so that parsing a statement or a setting loads no driver."""
    if part is Batcher:
        from adapters.database.postgresql.batcher import PostgresqlBatcher

        return PostgresqlBatcher
    if part is Catalog:
        from adapters.database.postgresql.catalog import PostgresqlCatalog

        return PostgresqlCatalog
    if part is Clock:
        from adapters.database.postgresql.clock import PostgresqlClock

        return PostgresqlClock
    if part is Control:
        from adapters.database.postgresql.control import PostgresqlControl

        return PostgresqlControl
    if part is Derivations:
        from adapters.database.postgresql.derivation import PostgresqlDerivations

        return PostgresqlDerivations
    if part is Dialect:
        from adapters.database.postgresql.dialect import PostgresqlDialect

        return PostgresqlDialect
    if part is Doctor:
        from adapters.database.postgresql.setup.doctor import PostgresqlDoctor

        return PostgresqlDoctor
    if part is Errors:
        from adapters.database.postgresql.errors import PostgresqlErrors

        return PostgresqlErrors
    if part is FileLiterals:
        from adapters.database.postgresql.file_literals import PostgresqlFileLiterals

        return PostgresqlFileLiterals
    if part is Granter:
        from adapters.database.postgresql.setup.granter import PostgresqlGranter

        return PostgresqlGranter
    if part is HiddenErrors:
        from adapters.database.postgresql.hidden_errors import PostgresqlHiddenErrors

        return PostgresqlHiddenErrors
    if part is Lexer:
        from adapters.database.postgresql.text import PostgresqlLexer

        return PostgresqlLexer
    if part is MarkerTable:
        from adapters.database.postgresql.marker_table import PostgresqlMarkerTable

        return PostgresqlMarkerTable
    if part is Masks:
        from adapters.database.postgresql.masks import PostgresqlMasks

        return PostgresqlMasks
    if part is Monitor:
        from adapters.database.postgresql.side_effects import PostgresqlMonitor

        return PostgresqlMonitor
    if part is ProbeSql:
        from adapters.database.postgresql.probe_sql import PostgresqlProbeSql

        return PostgresqlProbeSql
    if part is Reader:
        from adapters.database.postgresql.reads import PostgresqlReader

        return PostgresqlReader
    if part is ReplicaLag:
        from adapters.database.postgresql.replica_lag import PostgresqlReplicaLag

        return PostgresqlReplicaLag
    if part is ReplicaSetup:
        from adapters.database.postgresql.setup.replica import PostgresqlReplicaSetup

        return PostgresqlReplicaSetup
    if part is Restorer:
        from adapters.database.postgresql.restorer import PostgresqlRestorer

        return PostgresqlRestorer
    if part is SampleSql:
        from adapters.database.postgresql.setup.sampling import PostgresqlSampleSql

        return PostgresqlSampleSql
    if part is Schema:
        from adapters.database.postgresql.schema import PostgresqlSchema

        return PostgresqlSchema
    if part is SecretColumns:
        from adapters.database.postgresql.secret_columns import PostgresqlSecretColumns

        return PostgresqlSecretColumns
    if part is SecretSources:
        from adapters.database.postgresql.secret_sources import PostgresqlSecretSources

        return PostgresqlSecretSources
    if part is Session:
        from adapters.database.postgresql.session import PostgresqlSession

        return PostgresqlSession
    if part is SetStorage:
        from adapters.database.postgresql.set_storage import PostgresqlSetStorage

        return PostgresqlSetStorage
    if part is Setup:
        from adapters.database.postgresql.setup.preparation import PostgresqlSetup

        return PostgresqlSetup
    if part is StatementChecks:
        from adapters.database.postgresql.statement_checks import PostgresqlStatementChecks

        return PostgresqlStatementChecks
    if part is StatementRunner:
        from adapters.database.postgresql.runner import PostgresqlRunner

        return PostgresqlRunner
    if part is WriteChecks:
        from adapters.database.postgresql.write_checks import PostgresqlWriteChecks

        return PostgresqlWriteChecks
    return None
