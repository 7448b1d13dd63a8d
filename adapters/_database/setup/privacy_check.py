"""The part of `remit doctor` that looks for secrets that setup has not seen, and tries the masks."""

from __future__ import annotations

from typing import Final

from adapters._database.connection.client import Database
from adapters._database.privacy.column_types import POSTGRESQL_TYPES, SQLITE_TYPES, Types, types_by_table
from adapters._database.privacy.masks import with_pseudonyms
from adapters._database.privacy.screening import READABLE_TYPES, missing_names, unreviewed_secrets
from adapters._database.settings import quoted
from adapters._database.setup.reader_check import name_list
from remit import Rejected

_AGAIN: Final = "Run `remit wrap NAME --database URL` again"
_IF_RENAMED: Final = f"{_AGAIN}, with --leave-out or --mask for a new name."


async def privacy_warnings(client: Database) -> list[Rejected]:
    """Return the changes of the schema that the operator must review."""
    settings = client.settings
    async with client.reading() as session:
        types = types_by_table((await session.run(SQLITE_TYPES if settings.is_sqlite else POSTGRESQL_TYPES)).rows)
        new = unreviewed_secrets(settings, types)
        if settings.is_sqlite:
            relations = (await session.run("SELECT name FROM sqlite_master")).rows
            missing = missing_names(settings, types, {name.lower() for (name,) in relations})
        else:
            readable = {row[:3] for row in (await session.run(READABLE_TYPES)).rows}
            new = [name for name in new if name in readable]
            existing = {".".join((*table, column)) for table in types for column in types[table]}
            missing = [entry for entry in settings.mask if entry not in existing]
    warnings = []
    if new:
        problem = f"These look like secrets, so queries that use them are refused: {name_list(map('.'.join, new))}."
        fix = f"{_AGAIN} to leave them out, or with --include to keep them."
        warnings.append(Rejected("secret_column_readable", f"{problem} {fix}"))
    if missing:
        problem = f"These are masked or left out but no longer exist, so some reads fail: {name_list(missing)}."
        warnings.append(Rejected("left_out_missing", f"{problem} {_IF_RENAMED}"))
    return warnings + await _broken_masks(client, types)


async def _broken_masks(client: Database, types: Types) -> list[Rejected]:
    masked = [(*table, column) for table in types for column in types[table] if client.settings.masks(*table, column)]
    for schema, table, column in masked:
        sql = f"SELECT {quoted(column)} FROM {quoted(schema, table)} LIMIT 1"  # noqa: S608 - the names are quoted
        try:
            async with client.reading() as session:
                if query := await with_pseudonyms(session, sql):
                    await session.run(query.sql)
        except Rejected as error:
            return [Rejected("mask_broken", f"The mask of {table}.{column} fails: {error.message} {_AGAIN}.")]
    return []
