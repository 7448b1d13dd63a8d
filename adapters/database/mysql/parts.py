"""The class that implements each `Part` for MySQL and MariaDB."""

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
        from adapters.database.mysql.batcher import MysqlBatcher

        return MysqlBatcher
    if part is Catalog:
        from adapters.database.mysql.catalog import MysqlCatalog

        return MysqlCatalog
    if part is Clock:
        from adapters.database.mysql.clock import MysqlClock

        return MysqlClock
    if part is Control:
        from adapters.database.mysql.control import MysqlControl

        return MysqlControl
    if part is Derivations:
        from adapters.database.mysql.derivation import MysqlDerivations

        return MysqlDerivations
    if part is Dialect:
        from adapters.database.mysql.dialect import MysqlDialect

        return MysqlDialect
    if part is Doctor:
        from adapters.database.mysql.setup.doctor import MysqlDoctor

        return MysqlDoctor
    if part is Errors:
        from adapters.database.mysql.errors import MysqlErrors

        return MysqlErrors
    if part is FileLiterals:
        from adapters.database.mysql.file_literals import MysqlFileLiterals

        return MysqlFileLiterals
    if part is Granter:
        from adapters.database.mysql.setup.granter import MysqlGranter

        return MysqlGranter
    if part is HiddenErrors:
        from adapters.database.mysql.hidden_errors import MysqlHiddenErrors

        return MysqlHiddenErrors
    if part is Lexer:
        from adapters.database.mysql.text import MysqlLexer

        return MysqlLexer
    if part is MarkerTable:
        from adapters.database.mysql.marker_table import MysqlMarkerTable

        return MysqlMarkerTable
    if part is Masks:
        from adapters.database.mysql.masks import MysqlMasks

        return MysqlMasks
    if part is Monitor:
        from adapters.database.mysql.side_effects import MysqlMonitor

        return MysqlMonitor
    if part is ProbeSql:
        from adapters.database.mysql.probe_sql import MysqlProbeSql

        return MysqlProbeSql
    if part is Reader:
        from adapters.database.mysql.reads import MysqlReader

        return MysqlReader
    if part is ReplicaLag:
        from adapters.database.mysql.replica_lag import MysqlReplicaLag

        return MysqlReplicaLag
    if part is ReplicaSetup:
        from adapters.database.mysql.setup.replica import MysqlReplicaSetup

        return MysqlReplicaSetup
    if part is Restorer:
        from adapters.database.mysql.restorer import MysqlRestorer

        return MysqlRestorer
    if part is SampleSql:
        from adapters.database.mysql.setup.sampling import MysqlSampleSql

        return MysqlSampleSql
    if part is Schema:
        from adapters.database.mysql.schema import MysqlSchema

        return MysqlSchema
    if part is SecretColumns:
        from adapters.database.mysql.secret_columns import MysqlSecretColumns

        return MysqlSecretColumns
    if part is SecretSources:
        from adapters.database.mysql.secret_sources import MysqlSecretSources

        return MysqlSecretSources
    if part is Session:
        from adapters.database.mysql.session import MysqlSession

        return MysqlSession
    if part is SetStorage:
        from adapters.database.mysql.set_storage import MysqlSetStorage

        return MysqlSetStorage
    if part is Setup:
        from adapters.database.mysql.setup.preparation import MysqlSetup

        return MysqlSetup
    if part is StatementChecks:
        from adapters.database.mysql.statement_checks import MysqlStatementChecks

        return MysqlStatementChecks
    if part is StatementRunner:
        from adapters.database.mysql.runner import MysqlRunner

        return MysqlRunner
    if part is WriteChecks:
        from adapters.database.mysql.write_checks import MysqlWriteChecks

        return MysqlWriteChecks
    return None
