"""The SQL that masks need in the database, and what setup says about masks and personal data.

On PostgreSQL, the reader has no right to a masked column. A function of the owner takes a row's address, never a value,
and returns the keyed hash of that row's column. Unlike a view, it blocks no migration.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from adapters._database.privacy.column_types import Types
from adapters._database.privacy.masks import DIGITS, KEY_ROW, PREFIX, function_name, mask_removal
from adapters._database.privacy.secret_names import looks_personal, words
from adapters._database.settings import MARKER_TABLE, Settings, literal, quoted
from adapters._database.setup.reader_check import name_list

_SETTINGS_TABLE: Final = re.compile(r"(^|_)(settings?|config(uration)?s?|options|store(_rows)?)$")


def mask_statements(settings: Settings, saved: Settings | None, types: Types) -> list[str]:
    """Create what the masks need. Run it after the grants, which reset the reader's rights on columns."""
    if not settings.mask:
        return mask_removal(saved) if saved else []
    random = "hex(randomblob(32))" if settings.is_sqlite else "gen_random_uuid()::text || gen_random_uuid()::text"
    key = f"INSERT INTO {settings.marker} (key, summary) VALUES ({literal(KEY_ROW)}, {random}) ON CONFLICT DO NOTHING"
    if settings.is_sqlite:
        return [key]
    masked = [(*table, column) for table in types for column in types[table] if settings.masks(*table, column)]
    branches = " ".join(_branch(settings, name, types[name[:2]][name[2]]) for name in sorted(masked))
    missing = "The masked value cannot be read. An operator must run remit doctor."
    body = f"DECLARE result text; BEGIN {branches} RAISE EXCEPTION {literal(missing)}; END"
    function = f"{function_name(settings)}(text, oid, tid)"
    reader = quoted(settings.reader)
    tables = ", ".join(sorted({quoted(*name[:2]) for name in masked}))
    return [
        key,
        f"CREATE OR REPLACE FUNCTION {function} RETURNS text LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER "
        f"SET search_path = pg_catalog, pg_temp AS {_dollar_quoted(body)}",
        f"REVOKE ALL ON FUNCTION {function} FROM PUBLIC",
        f"GRANT USAGE ON SCHEMA {quoted(settings.marker_schema)} TO {reader}",
        f"GRANT EXECUTE ON FUNCTION {function} TO {reader}",
        f"GRANT SELECT (tableoid, ctid) ON {tables} TO {reader}",
    ]


def _branch(settings: Settings, name: Sequence[str], type_name: str) -> str:
    value = f"t.{quoted(name[2])}::text"
    if type_name.endswith("citext"):
        value = f"lower({value})"
    digest = f"encode(sha256(convert_to(k.summary || {value}, 'UTF8')), 'hex')"
    return (
        f"IF $1 = {literal('.'.join(name))} THEN SELECT {literal(PREFIX)} || left({digest}, {DIGITS}) INTO result "
        f"FROM {quoted(*name[:2])} t, {settings.marker} k WHERE t.tableoid = $2 AND t.ctid = $3 "
        f"AND k.key = {literal(KEY_ROW)}; IF FOUND THEN RETURN result; END IF; END IF;"
    )


def _dollar_quoted(text: str) -> str:
    tag = "$mask$"
    while tag in text:
        tag = f"{tag[:-1]}_$"
    return f"{tag}{text}{tag}"


def privacy_notes(settings: Settings, types: Types) -> list[str]:
    """Name the masks, and the readable columns that the operator should think about."""
    start = 1 if settings.is_sqlite else 0
    readable = [
        ((*table, column), type_name)
        for table in sorted(types)
        for column, type_name in types[table].items()
        if table[1] != MARKER_TABLE and not settings.hides(*table, column)
    ]
    notes = []
    if masked := name_list(entry.split(".", start)[-1] for entry in settings.mask):
        notes.append(
            f"Masked: {masked}. Agents read a pseudonym, and approvers see the value. A mask does not hide which rows "
            "have equal values, or copies of a value in other columns."
        )
    if personal := [".".join(name[start:]) for name, type_name in readable if looks_personal(name[2], type_name)]:
        notes.append(
            f"These look like personal data, and agents can read them: {name_list(personal)}. To give agents a "
            "pseudonym instead, add --mask TABLE.COLUMN, or --mask COLUMN for every table."
        )
    stores = (name for name, _ in readable if name[2].lower() == "value" and _SETTINGS_TABLE.search(words(name[1])))
    if listed := name_list(".".join(name[start:]) for name in stores):
        notes.append(f"Remit cannot tell whether the settings in {listed} include secrets. If so, use --leave-out.")
    return notes
