"""Masks the secrets in the result of a read. `probes` keeps the query itself from looking into them."""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from adapters.database.connection.session import Row, Rows
from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.origins import Origins
from adapters.database.privacy.secret_names import looks_secret
from adapters.database.privacy.settings_tables import name_columns, settings_tables_in
from adapters.database.privacy.value_flow import may_copy_secrets
from adapters.database.reads.results import CUT, DATABASE_WARNED, Result, listed_result, with_notes
from adapters.database.reads.setting_values import SettingValues, extracted_keys, setting_values
from adapters.database.reads.whole_results import pages_of
from adapters.database.rows.php_serialized import SERIALIZED_ADVICE
from adapters.database.settings import Settings
from remit import CREDENTIAL_MASK, Rejected

_WARNED_VALUE: Final = re.compile(rf"({re.escape(DATABASE_WARNED)}[^']*)'.*", re.S)
_Column = tuple[str | None, ...]
_NOTE: Final = (
    f"{CREDENTIAL_MASK} stands for a secret, and a write cannot contain it. "
    f"To change another part of such a document, use a JSON function or replace(). {SERIALIZED_ADVICE}"
)
_EXPORT_NOTE: Final = f"{CREDENTIAL_MASK} stands for a secret."


async def without_credentials(
    result: Result, sql: str, settings: Settings, masker: Masker, *, is_plan: bool = False
) -> Result:
    """Return the masked result. Raises Rejected if it has the values of settings whose names are unknown."""
    columns = result["columns"]
    found = [] if is_plan else _setting_values(sql, settings, columns, masker.known.origins)
    result = _with_masked_note(result, sql, settings, masker)
    rows = _masked_rows(result, sql, settings, masker, found, is_plan=is_plan)
    if rows is None:
        return result
    bounded = await listed_result(Rows(columns=columns, rows=rows, count=len(rows)), settings)  # a mask can be longer
    if len(bounded["rows"]) == len(rows) and "truncated" in result:
        bounded["truncated"] = result["truncated"]
    return with_notes(result | bounded, [_NOTE])


async def whole_without_credentials(result: Result, sql: str, settings: Settings, masker: Masker) -> Result:
    """Like `without_credentials` for an export, of which nothing is cut."""
    found = _setting_values(sql, settings, result["columns"], masker.known.origins)
    rows: list[Row] = []
    has_masks = False
    async for page in pages_of(result["rows"]):
        masked = _masked_rows(result | {"rows": page}, sql, settings, masker, found)
        has_masks |= masked is not None
        rows += masked or page
    result = _with_masked_note(result, sql, settings, masker) | {"rows": rows}
    return with_notes(result, [_EXPORT_NOTE] if has_masks else [])


def _with_masked_note(result: Result, sql: str, settings: Settings, masker: Masker) -> Result:
    if "note" not in result:
        return result
    note = _WARNED_VALUE.sub(r"\1'…'.", result["note"]) if settings_tables_in(settings, sql) else result["note"]
    return result | {"note": masker.value(note) if DATABASE_WARNED in note else note}


def _masked_rows(
    result: Result,
    sql: str,
    settings: Settings,
    masker: Masker,
    found: Sequence[SettingValues],
    *,
    is_plan: bool = False,
) -> list[Row] | None:
    """Return None if the rows have no secret."""
    columns = result["columns"]
    included = _included_columns(settings, sql)
    original = list(zip(*result["rows"], strict=True))
    masked = []
    for position, values in enumerate(original):
        names = _names(found, position, original)
        if columns[position].lower() in included:
            own = replace(masker, judges_form=False)
        else:
            own = masker if is_plan else _masker_for(masker, columns[position], is_named=bool(names))
        if own.may_be_copy and own.known.may_be_in("\0".join(filter(None, values))):
            own = replace(own, may_be_copy=may_copy_secrets(sql, settings.kind, position, masker.known.origins))
        masked.append(_masked_column(values, names, own))
    return None if masked == original else list(zip(*masked, strict=True))


def _masker_for(masker: Masker, column: str, *, is_named: bool) -> Masker:
    """Return the masker for one column of a result. `is_named` says that the names of its settings are known."""
    origins = masker.known.origins
    stored_in = [each for each in origins.unjudged if each.name[2].lower() == column.lower()]
    if origins.is_opaque and column.isidentifier() and not is_named and not looks_secret(column):
        stored_in.append(SampledColumn(("", "", column)))
    if not origins.is_stored(column):
        return replace(masker, stored_in=stored_in, computed_from=origins.likeliest_unjudged())
    is_source = column.lower() in origins.sources
    is_setting = any(table.value == column.lower() for table in origins.settings_tables)
    may_be_copy = not is_named and ((is_source and is_setting) or origins.is_opaque)
    has_elements = column.lower() not in origins.strings
    return replace(masker, stored_in=stored_in, may_be_copy=may_be_copy, has_elements=has_elements)


def _setting_values(sql: str, settings: Settings, columns: Sequence[str], origins: Origins) -> list[SettingValues]:
    recorded = settings_tables_in(settings, sql)
    found = [setting_values(sql, settings.kind, table, columns) for table in recorded]
    for table in origins.settings_tables:
        if table not in recorded:
            with suppress(Rejected):  # without their names, its secrets are masked as known values
                found.append(setting_values(sql, settings.kind, table, columns))
    for value, name in name_columns(columns).items():
        found.append(SettingValues({columns.index(value)}, {columns.index(name)}))
    return found + extracted_keys(sql, settings.kind, columns)


def _included_columns(settings: Settings, sql: str) -> set[str]:
    """Return the columns of the statement's tables that the operator has made readable, although they look secret."""
    names = (entry.lower().split(".") for entry in settings.include)
    return {name[-1] for name in names if len(name) > 2 and name[-2] in sql.lower()}


def _names(found: Sequence[SettingValues], position: int, columns: Sequence[_Column]) -> list[list[str]]:
    """Return the names that each value of a column may have, or nothing if it holds no settings."""
    own = [each for each in found if position in each.values]
    asked = [name for each in own for name in each.asked]
    named = [columns[index] for each in own for index in each.names]
    return [[*asked, *(each[row] or "" for each in named)] for row in range(len(columns[0]))] if own else []


def _masked_column(values: _Column, names: Sequence[Sequence[str]], masker: Masker) -> _Column:
    if names:
        return tuple(_masked(value, set(each), masker) for value, each in zip(values, names, strict=True))
    distinct = dict.fromkeys(filter(None, values))
    if not masker.may_mask(distinct):
        return values
    masked = {value: _masked(value, (), masker) for value in distinct}
    return tuple(value and masked[value] for value in values)


def _masked(value: str | None, names: Collection[str], masker: Masker) -> str | None:
    masked = value and masker.value(value, names)
    if value and masked and masked not in (value, CREDENTIAL_MASK) and value.endswith(CUT):
        return masked.removesuffix(CUT) + CUT
    return masked
