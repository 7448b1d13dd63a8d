"""A command finishes on the definition that it began with. What becomes of those that a release does not have?

Before a release is put in place it says itself what it could not finish (`remit upgrade --check`). A worker leaves such
commands to others; when nobody takes them, operators are told.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from execution.core.definition import ApprovalGate, SagaDefinition
from execution.ports import Ports
from execution.ports.alerts import Alert, Notifier
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.opening import HEAD, REVISIONS, read_as_it_is, stored_version
from execution.store.registry import ByDefinition, by_definition, frozen_params
from server.app import Installation
from server.configuration.loader import Config
from server.intents.registry import catalog_of

TURN_S: Final = 60.0
"""How often a worker looks for what nobody takes; what was due for longer than that is left."""
NAMED_MAX: Final = 20
"""Commands that are named for each definition."""
_FINISH: Final = (
    "Keep a worker of the release that accepted them (`remit worker`) until they have ended; it works beside this "
    "release as long as the journal need not be migrated. Or let it end them first: `remit cancel COMMAND`."
)

log = logging.getLogger("remit.upgrading")


@dataclass(frozen=True, slots=True, kw_only=True)
class Outlook:
    """What a release finds in a journal. schema: the journal's, None when none was begun. unfinished: commands by
    definition; known: the definitions that this release has. unread: those of them whose plan it cannot read."""

    schema: str | None
    unfinished: ByDefinition
    known: Collection[tuple[str, int]]
    unread: ByDefinition

    @property
    def stranded(self) -> ByDefinition:
        """What this release could not finish."""
        return {named: ids for named, ids in self.unfinished.items() if named not in self.known} | dict(self.unread)

    @property
    def opens(self) -> bool:
        """Whether this release can work on that journal, if need be once it is migrated."""
        return self.schema is None or self.schema in REVISIONS

    @property
    def ok(self) -> bool:
        """Whether the release can be put in place as things are."""
        return self.opens and not self.stranded

    @property
    def fixes(self) -> tuple[str, ...]:
        """What is to be done, in this order."""
        newer = f"The journal has schema {self.schema}, which this release does not know: take a newer one."
        older = "Then stop every process of the old release and run `remit migrate` with this one."
        migrates = self.opens and self.schema not in (None, HEAD)
        return (
            *((newer,) if not self.opens else ()),
            *((_FINISH,) if self.stranded else ()),
            *((older,) if migrates else ()),
        )

    def document(self) -> Mapping[str, Any]:
        """For programs."""
        return {
            "ok": self.ok,
            "schema": {"journal": self.schema, "release": HEAD},
            "definitions": [
                {
                    "name": name,
                    "version": version,
                    "finishes": (name, version) not in self.stranded,
                    "commands": list(ids),
                }
                for (name, version), ids in sorted(self.unfinished.items())
            ],
            "fixes": list(self.fixes),
        }


async def outlook(config: Config) -> Outlook:
    """Read the journal as it is, also one that another release has open. Raises StoreError."""

    catalog = catalog_of(config)

    def read(conn: Connection) -> Outlook:
        unfinished = by_definition(conn)
        unread = {named: _unread(conn, catalog.find(*named), ids) for named, ids in unfinished.items()}
        return Outlook(
            schema=stored_version(conn),
            unfinished=unfinished,
            known=catalog.known,
            unread={named: ids for named, ids in unread.items() if ids},
        )

    found = await read_as_it_is(config.database, read)
    return found or Outlook(schema=None, unfinished={}, known=catalog.known, unread={})


def _unread(conn: Connection, definition: SagaDefinition[Ports] | None, ids: Collection[str]) -> tuple[str, ...]:
    """Those whose frozen plan is not what that definition goes by."""
    if definition is None:
        return ()
    return tuple(root_id for root_id in ids if not _reads(definition, frozen_params(conn, root_id)))


def _reads(definition: SagaDefinition[Ports], params: str) -> bool:
    try:
        plan = json.loads(params)["plan"]
        for part in definition.parts:
            if part.when(plan) and isinstance(part, ApprovalGate):
                part.planned(plan)
    except (KeyError, TypeError, ValueError):
        return False
    return True


def told(commands: ByDefinition) -> str:
    """`3 of SEO_ARTICLE_PUBLISH v1`, and so on."""
    return ", ".join(f"{len(ids)} of {name} v{version}" for (name, version), ids in sorted(commands.items()))


async def tell_of_left(at: Installation, notifier: Notifier) -> None:
    """Until it is cancelled: an alert about each definition that this release lacks, once its commands are due and no
    worker takes them."""
    said: frozenset[tuple[str, int]] = frozenset()
    while True:
        try:
            before_ms = at.clock.now_ms() - int(TURN_S * 1000)
            left = await at.store.read(partial(by_definition, but=at.catalog.known, due_before_ms=before_ms))
            if left.keys() - said:
                await notifier.alert(alert_of(left))
            said = frozenset(left)
        except StoreError as error:
            log.warning("nobody looked for what is left: %s", error.code)
        await asyncio.sleep(TURN_S)


def alert_of(left: ByDefinition) -> Alert:
    """Which commands, and what to do."""
    lines = [
        f"{name} v{version}: {', '.join(ids[:NAMED_MAX])}{' …' if len(ids) > NAMED_MAX else ''}"
        for (name, version), ids in sorted(left.items())
    ]
    summary = f"no worker has the definition that these need: {told(left)}"
    return Alert(kind="definition.missing", summary=summary, lines=(*lines, _FINISH))
