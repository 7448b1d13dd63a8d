"""The connector's check for `remit doctor`: what makes the database unusable, and then what deserves a warning."""

from __future__ import annotations

import asyncio
from typing import Final

from adapters._database.connection.client import Database
from adapters._database.connection.session import Session
from adapters._database.setup import reader_check
from adapters._database.setup.dependencies import DEPENDENCIES, Dependencies
from adapters._database.setup.exposure import EXPOSURES, exposure_warnings
from adapters._database.setup.needs import Needs
from adapters._database.setup.privacy_check import privacy_warnings
from adapters._database.setup.replication import PUBLICATIONS, how_to_confirm, replication_warning
from adapters._database.setup.row_security import SECURED_TABLES, RowSecurity
from remit import Rejected

_TIMEOUT_S: Final = 10.0


async def check(client: Database) -> list[Rejected]:
    """Raise Rejected or Unavailable if the database cannot be used, and otherwise return the warnings."""
    await reader_check.check(client)
    if client.settings.is_sqlite:
        return await privacy_warnings(client)
    try:
        async with client.reading(_TIMEOUT_S) as session:
            warnings = await _warnings(session)
    except Rejected as error:  # a huge or restricted catalog does not make the database unusable
        message = f"Privileges, policies and publications were not checked: {error.message}"
        warnings = [Rejected("check_incomplete", message)]
    return warnings + await privacy_warnings(client)


async def _warnings(session: Session) -> list[Rejected]:
    settings = session.settings
    found = Dependencies((await session.run(DEPENDENCIES, [settings.reader, settings.writer])).rows[0][0])
    tables = {
        (item.schema, item.name)
        for item in found.items
        if item.kind == "TABLE"
        and "SELECT" in item.privileges["reader"]
        and found.schemas[item.schema].privileges["reader"]
        and not item.is_of_extension
    }
    needs = await asyncio.to_thread(Needs, found, settings, tables, is_granting=False)
    secured = (await session.run(SECURED_TABLES, [settings.reader, settings.marker_schema])).rows[0][0]
    replication = replication_warning(settings, (name for (name,) in (await session.run(PUBLICATIONS)).rows))
    warnings = {
        "marker_published": [f"{replication} {how_to_confirm(settings)}"] if replication else [],
        "privileges_missing": needs.problems(),
        "rows_hidden": RowSecurity(secured, settings, tables).problems(),
        "reachable_by_reads": exposure_warnings((await session.run(EXPOSURES, [settings.reader])).rows),
    }
    return [Rejected(code, message) for code, messages in warnings.items() for message in messages]
