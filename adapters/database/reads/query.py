"""The tool `query_NAME_sql`. The database keeps it from writing."""

from contextlib import nullcontext, suppress
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.files.joining import with_files
from adapters.database.files.listing import SHOW_FILES, show_files
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.masks import with_pseudonyms
from adapters.database.privacy.probes.refusals import is_refused_unparsed
from adapters.database.privacy.probes.shadows import with_shadows
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.reads.denials import explain_denial, explain_effects, selects_all_columns
from adapters.database.reads.diagnostics import Explain, shown_name
from adapters.database.reads.export import as_export
from adapters.database.reads.masking import whole_without_credentials, without_credentials
from adapters.database.reads.null_tests import read_with_null_tests
from adapters.database.reads.reader import ONLY_QUERIES, Reader
from adapters.database.reads.replica import query_reader, with_lag_note
from adapters.database.reads.results import Result, with_notes
from adapters.database.rows.hidden_errors import without_secret_values, without_setting_values
from adapters.database.settings import Settings
from adapters.database.statement.administration import about_administration
from adapters.database.statement.text import NESTING_MAX, tokenize, tokenize_request
from adapters.database.tools import Query
from remit import CREDENTIAL_MASK, Call, ErrorCode, Export, Rejected

_QUERY_STARTS: Final = ("select", "values", "table", "(", "with", "show")
_NO_LEFT_OUT: Final = "Left-out columns cannot be read."
_MASKED: Final = (
    "Masked: {}. Each value is a text pseudonym. Equal values have equal pseudonyms, so joins and groups work, but a "
    "real value or a pattern matches nothing."
)
_SHADOWED: Final = (
    f"In {{}}, functions and conditions see {CREDENTIAL_MASK} in place of each secret, so a search for one matches "
    "nothing, and a write cannot contain such a result."
)
_AS_SUBQUERY: Final = "Remit replaced a table with a subquery to mask its secrets, so its primary key does not apply."


async def run_query(call: Call[Query, Database]) -> dict[str, Any] | Export:
    """Return the statement's first rows, or export all. Say if rows are missing, or if masks affect them."""
    database = call.client
    if (asked := SHOW_FILES.fullmatch(call.args.sql)) and not call.args.export:
        return await show_files(call.files, asked[1])
    sql = Reader.of(database.settings.kind)(database).normalized(call.args.sql)
    _limit_nesting(sql, database.settings.kind)
    if call.args.files:
        if tokenize(sql, database.settings.kind).at(0) not in ("select", "with", "("):
            raise Rejected(ErrorCode.INVALID_SQL, "In a query, only a SELECT can use `files`.")
        assert call.files is not None
        (sql,), _ = await with_files(database, call.files.read, call.args.files, [sql])
    if call.args.export:
        return as_export(await result_of(database, sql, is_export=True))
    return await result_of(database, sql)


def _limit_nesting(sql: str, kind: str) -> None:
    if sql.count("(") + sql.count("[") <= NESTING_MAX:
        return
    try:
        tokenize_request(sql, kind)
    except Rejected as error:
        if error.code != ErrorCode.INVALID_SQL:  # for bad syntax, the database's own error says where it is
            raise


async def result_of(database: Database, sql: str, *, on_primary: bool = False, is_export: bool = False) -> Result:
    """Return what an agent gets for a normalized statement. Only Remit's own queries may avoid the replica."""
    reader = Reader.of(database.settings.kind)(database, is_export=is_export)
    explain = reader.parse_explain(sql)
    if is_export and (explain or shown_name(sql) is not None):
        raise Rejected(ErrorCode.INVALID_SQL, "Only a SELECT can be exported. Run EXPLAIN or SHOW without `export`.")
    try:
        if shown_name(sql) is not None:
            async with query_reader(reader) as chosen:
                return with_lag_note(await chosen.show(sql), reader)
        if explain and explain.is_write:
            return await reader.explain_write(explain)
        known = KnownSecrets(finder_of(database).known)
        masker = finder_of(database).masker(known)
        with without_secret_values(masker), without_setting_values(database.settings, sql):
            result = await _result(reader, sql, explain, known, on_primary)
        if is_export:
            result = await reader.with_texts(result)
            return await whole_without_credentials(result, sql, database.settings, masker) if masker else result
        if masker:
            return await without_credentials(result, sql, database.settings, masker, is_plan=explain is not None)
        return result
    except Rejected as error:
        advice = _advice(error, sql, database.settings, is_diagnostic=explain is not None)
        advice = advice or await _advice_from_catalog(error, sql, database)
        raise Rejected(error.code, f"{error.message.rstrip('.')}. {advice}" if advice else error.message) from None


async def _result(reader: Reader, sql: str, explain: Explain | None, known: KnownSecrets, on_primary: bool) -> Result:
    """Run a query as the reader. If it is denied, it may only be asking whether a left-out column is NULL."""
    choice = nullcontext(reader) if on_primary else query_reader(reader)
    async with choice as chosen, chosen.database.reading() as session:
        query = explain.statement if explain else sql
        probes = await finder_of(reader.database).learn(session, sql, known, Inspected([query], reader.settings.kind))
        if is_refused_unparsed(probes):
            await _read(chosen, session, query, chosen.parse_explain(f"EXPLAIN {query}"))
        shadowed = with_shadows(reader.database.settings, query, probes)
        notes = [_SHADOWED.format(", ".join(shadowed.columns))] if shadowed.columns else []
        try:
            return with_notes(with_lag_note(await _read(chosen, session, shadowed.sql, explain), reader), notes)
        except Rejected as error:
            if shadowed.sql != query and "GROUP BY" in error.message:
                raise Rejected(error.code, f"{error.message} {_AS_SUBQUERY}") from None
            if explain or shadowed.sql != query or not _may_use_left_out(error):  # the writer would see the real values
                raise
            denial = error
    if result := await read_with_null_tests(reader, sql, known):
        return result
    raise denial


async def _read(reader: Reader, session: Session, sql: str, explain: Explain | None) -> Result:
    """Run a query as it is. If it is denied, it may be using a masked column, so run it with pseudonyms."""
    try:
        return await reader.query(session, sql, explain)
    except Rejected as error:
        masked = await with_pseudonyms(session, sql) if _is_denial(error) else None
        if masked is None:
            raise
    note = _MASKED.format(", ".join(masked.columns))
    try:
        return with_notes(await reader.query(session, masked.sql, explain, is_masked=True), [note])
    except Rejected as error:
        if error.code not in (ErrorCode.INVALID_SQL, ErrorCode.INVALID_VALUE):
            raise
        raise Rejected(error.code, f"{error.message} {_NO_LEFT_OUT} {note}") from None


async def _advice_from_catalog(error: Rejected, sql: str, database: Database) -> str:
    advice = ONLY_QUERIES if error.code == ErrorCode.READ_ONLY else ""
    is_certain = _is_denial(error)
    may_have_effects = error.code in (ErrorCode.READ_ONLY, ErrorCode.PERMISSION_DENIED)
    if may_have_effects and (effects := await explain_effects(database, sql)):
        advice = effects
        # The function may be what was denied, as in `SELECT setval(…, max(id)) FROM users`.
        is_certain &= selects_all_columns(tokenize(sql, database.settings.kind))
    if _may_use_left_out(error):
        return await explain_denial(database, sql, error.message, is_certain=is_certain) or advice
    return advice


def _may_use_left_out(error: Rejected) -> bool:
    """Beside pseudonyms, a left-out column seems not to exist."""
    return _is_denial(error) or _NO_LEFT_OUT in error.message


def _is_denial(error: Rejected) -> bool:
    return error.code == ErrorCode.PERMISSION_DENIED or "is prohibited" in error.message


def _advice(error: Rejected, sql: str, settings: Settings, *, is_diagnostic: bool) -> str:
    with suppress(Rejected):
        text = tokenize(sql, settings.kind)
        if text and text.at(0) not in _QUERY_STARTS and not is_diagnostic:
            return about_administration(text) or ONLY_QUERIES
    if "data-modifying" in error.message:
        return ONLY_QUERIES
    return ""
