"""Masks the credentials in the result of a read. The query itself runs as the agent wrote it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from adapters._database.connection.session import Row, Rows
from adapters._database.privacy.credentials import Masker
from adapters._database.privacy.settings_tables import name_columns, settings_tables_in
from adapters._database.reads.results import CUT, Result, listed_result, with_notes
from adapters._database.reads.setting_values import SettingValues, setting_values
from adapters._database.settings import Settings
from remit import CREDENTIAL_MASK

_PARSERS: Final = {"postgresql": "postgres"}
_WARNED_VALUE: Final = re.compile(r"(The database warned: [^']*)'.*", re.S)
_NOTE: Final = (
    f"{CREDENTIAL_MASK} stands for a value that is named like a secret, and a write cannot contain it. "
    "To change another part of such a document, use replace() or a JSON function."
)


async def without_credentials(result: Result, sql: str, settings: Settings) -> Result:
    """Return the masked result. Raises Rejected if it has the values of settings whose names are unknown."""
    columns = result["columns"]
    tables = settings_tables_in(settings, sql)
    found = [setting_values(sql, _PARSERS.get(settings.kind, settings.kind), table, columns) for table in tables]
    for value, name in name_columns(columns).items():
        found.append(SettingValues({columns.index(value)}, {columns.index(name)}))
    if tables and "note" in result:
        result = result | {"note": _WARNED_VALUE.sub(r"\1'…'.", result["note"])}
    masker = Masker(settings.unmasked_names)
    rows = [_masked(row, found, masker) for row in result["rows"]]
    if rows == list(map(tuple, result["rows"])):
        return result
    bounded = await listed_result(Rows(columns=columns, rows=rows, count=len(rows)), settings)  # a mask can be longer
    if len(bounded["rows"]) == len(rows) and "truncated" in result:
        bounded["truncated"] = result["truncated"]
    return with_notes(result | bounded, [_NOTE])


def _masked(row: Row, found: Sequence[SettingValues], masker: Masker) -> Row:
    names: dict[int, list[str]] = {}
    for each in found:
        for position in each.values:
            names.setdefault(position, []).extend([*each.asked, *(row[index] or "" for index in each.names)])
    values = []
    for position, value in enumerate(row):
        masked = value and masker.value(value, names.get(position, ()))
        if masked != value and masked != CREDENTIAL_MASK and value.endswith(CUT):
            masked = masked.removesuffix(CUT) + CUT
        values.append(masked)
    return tuple(values)
