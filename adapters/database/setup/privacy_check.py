"""The part of `remit doctor` that looks for secrets that setup has not seen, and tries the masks."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.privacy.column_types import Types, types_by_table
from adapters.database.privacy.masks import with_pseudonyms
from adapters.database.privacy.samples import SampleSql
from adapters.database.privacy.screening import SecretColumns
from adapters.database.settings import Settings, quoted
from adapters.database.setup.copies import Originals
from adapters.database.setup.notes import name_list
from adapters.database.setup.renames import Outline
from adapters.database.setup.sampling import QUERY_TIMEOUT_S, Sampling
from remit import Rejected, Secrecy, Unavailable

_AGAIN: Final = "Run `remit wrap NAME --database URL` again"
_IF_RENAMED: Final = f"{_AGAIN}, with --leave-out or --mask for a new name."


async def privacy_warnings(client: Database) -> list[Rejected]:
    """Return the changes of the schema that the operator must review."""
    settings = client.settings
    async with client.reading() as session:
        types, new, missing = await SecretColumns.of(settings.kind)().drift(session)
    warnings = []
    if new:
        problem = f"These look like secrets, so queries that use them are refused: {name_list(map('.'.join, new))}."
        fix = f"{_AGAIN} to leave them out, or with --include to keep them."
        warnings.append(Rejected("secret_column_readable", f"{problem} {fix}"))
    if missing:
        problem = f"These are masked or left out but no longer exist, so some reads fail: {name_list(missing)}."
        warnings.append(Rejected("left_out_missing", f"{problem} {_IF_RENAMED}"))
    return warnings + await _broken_masks(client, types)


async def sample_warnings(client: Database) -> list[Rejected]:
    """Sample the readable columns, which may have been empty at setup. It is too slow for a worker's own checks."""
    settings = client.settings
    async with client.reading() as session:
        listed = (await session.run(SampleSql.of(settings.kind).columns)).rows
    sampling = await asyncio.to_thread(Sampling, settings, listed)
    while query := sampling.next_query():
        rows = None
        with suppress(Rejected, Unavailable):
            async with client.reading(QUERY_TIMEOUT_S) as session:
                rows = (await session.run(query)).rows
        await asyncio.to_thread(sampling.record, rows)
    label = settings.location.label
    warnings = [
        Rejected(
            "secret_column_readable",
            f"Remit's reader is allowed to read {label('.'.join(name))} ({reason}). {_AGAIN} to leave it out, "
            "or with --include to keep it.",
        )
        for name, reason in sampling.reasons(Secrecy.SECRET).items()
    ]
    if copies := name_list(map(label, _readable_copies(settings, types_by_table(row[:4] for row in listed)))):
        problem = f"Agents can read these, which may hold a copy of something that is left out: {copies}."
        fix = f"{_AGAIN} to leave them out, or with --include to keep them."
        warnings.append(Rejected("secret_column_readable", f"{problem} {fix}"))
    if skipped := name_list(label(".".join(table)) for table in sorted(sampling.skipped)):
        warnings.append(Rejected("check_incomplete", f"No sample could be read from {skipped} to look for secrets."))
    return warnings


def _readable_copies(settings: Settings, readable: Types) -> Iterator[str]:
    """Yield the columns of history tables that a new setup would leave out.

    The reader's catalog can lack what is left out, so the settings and their outline stand in for it.
    """
    outline = Outline(settings.schema_outline)
    left_out = {entry.lower() for entry in settings.leave_out}
    included = {entry.lower() for entry in settings.include}
    names = (entry.split(".") for entry in settings.leave_out)
    originals = Originals({(name[0], name[1]) for name in names if len(name) > 1})
    for table, columns in readable.items():
        labels = [".".join(each) for each in originals.of(table)]
        for column in columns:
            name = ".".join((*table, column))
            if column.lower() == "id" or settings.hides(*table, column) or name.lower() in included:
                continue
            is_of_column = any(f"{label}.{column}".lower() in left_out for label in labels)
            is_of_table = any(label.lower() in left_out and outline.has_column(label, column) for label in labels)
            if is_of_column or is_of_table:
                yield name


async def _broken_masks(client: Database, types: Types) -> list[Rejected]:
    masked = [(*table, column) for table in types for column in types[table] if client.settings.masks(*table, column)]
    for schema, table, column in masked:
        sql = f"SELECT {quoted(column)} FROM {quoted(schema, table)} LIMIT 1"  # noqa: S608 - the names are quoted
        try:
            async with client.reading() as session:
                if query := await with_pseudonyms(session, sql):
                    await session.run(query.sql)
        except Rejected as error:
            fix = "" if "remit wrap" in error.message else f" {_AGAIN}."
            return [Rejected("mask_broken", f"The mask of {table}.{column} fails: {error.message}{fix}")]
    return []
