"""Finds unfinished commands that this release cannot run.

A command must finish on the saga definition it started with. `remit upgrade --check` lists commands whose definition is
missing. Workers skip such commands, and alert operators if no other worker picks them up.
"""

import asyncio
import json
import logging
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from execution.core.definition import ApprovalGate, SagaDefinition
from execution.ports import Ports
from execution.ports.alerts import Alert, Notifier
from execution.store.commands.registry import ByDefinition, active_roots_by_definition, frozen_params
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.fleet import periodic_jobs
from execution.store.opening import HEAD, REVISIONS, read_without_migrating, stored_version
from server.configuration.loader import Config
from server.intents.registry import build_catalog
from server.jobs import schedule
from server.runtime.connections.journal import check_switch
from server.runtime.installation import Installation
from server.setup.installing.older_commands import OlderCommands

TURN_S: Final = 60.0
"""Interval between checks. A command overdue by more than this counts as stranded."""
NAMED_MAX: Final = 20
"""Command IDs listed per definition in an alert."""
_FINISH: Final = (
    "Before you migrate, let the previous release finish these commands, or cancel them with that release "
    "(`remit cancel COMMAND`). It cannot use the journal afterwards."
)
_STRANDED: Final = (
    "Enable that version of the intent again, in the configuration of each worker, until these commands have "
    "finished. A Python intent lists it in `older=[...]`. If a newer release accepted them, upgrade the workers."
)

log = logging.getLogger("remit.upgrading")


@dataclass(frozen=True, slots=True, kw_only=True)
class UpgradeCheck:
    """The result of an upgrade check.

    `schema`: the journal's schema, or None without a journal. `unfinished`: commands by definition. `known`: this
    release's definitions. `unread`: commands whose stored plan this release cannot read, or would refuse because it
    derives other values from it. `precautions`: commands that it would run differently, by what to do about them.
    """

    schema: str | None
    unfinished: ByDefinition
    known: Collection[tuple[str, int]]
    unread: ByDefinition
    precautions: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def unfinishable_commands(self) -> ByDefinition:
        """The commands this release cannot finish."""
        return {named: ids for named, ids in self.unfinished.items() if named not in self.known} | dict(self.unread)

    @property
    def can_open_journal(self) -> bool:
        """Whether this release can use the journal, after a migration if needed."""
        return self.schema is None or self.schema in REVISIONS

    @property
    def ok(self) -> bool:
        """Whether this release can take over the journal and finish its commands. See also `precautions`."""
        return self.can_open_journal and not self.unfinishable_commands

    @property
    def required_operator_steps(self) -> tuple[str, ...]:
        """The steps the operator must take, in order."""
        newer = f"This release does not support journal schema {self.schema}. Install a newer release."
        older = (
            "Stop every process of the old release, then run `remit migrate` with the new one. "
            "For a service with a SQLite journal, `remit service restart` does both, and makes a backup."
        )
        migrates = self.can_open_journal and self.schema not in (None, HEAD)
        finish = _STRANDED if self.schema == HEAD else _FINISH
        return (
            *((newer,) if not self.can_open_journal else ()),
            *((finish,) if self.unfinishable_commands else ()),
            *(f"{advice}: {', '.join(ids)}." for advice, ids in sorted(self.precautions.items())),
            *((older,) if migrates else ()),
        )

    def document(self) -> Mapping[str, Any]:
        """Return the result as JSON data."""
        return {
            "ok": self.ok,
            "schema": {"journal": self.schema, "release": HEAD},
            "definitions": [
                {
                    "name": name,
                    "version": version,
                    "finishes": (name, version) not in self.unfinishable_commands,
                    "commands": list(ids),
                }
                for (name, version), ids in sorted(self.unfinished.items())
            ],
            "deal_with_first": sorted({each for ids in self.precautions.values() for each in ids}),
            "fixes": list(self.required_operator_steps),
        }


async def check_upgrade(config: Config) -> UpgradeCheck:
    """Check the journal without changing it, even while another release is running. Raises StoreError."""

    catalog = build_catalog(config)

    def read_journal(conn: Connection) -> UpgradeCheck:
        unfinished = active_roots_by_definition(conn)
        schema = stored_version(conn)
        older = OlderCommands(conn, catalog, config.settings, schema or HEAD)
        unread: dict[tuple[str, int], list[str]] = defaultdict(list)
        precautions: dict[str, list[str]] = defaultdict(list)
        for named, ids in unfinished.items():
            definition = catalog.find(*named)
            if definition is None:
                continue
            intent = catalog.intents[definition.intent]
            for root_id in ids:
                is_readable = _can_read_plan(definition, frozen_params(conn, root_id))
                if not is_readable or older.would_write_other_values(intent, root_id):
                    unread[named].append(root_id)
                    continue
                for advice in older.precautions(intent, root_id):
                    precautions[advice].append(root_id)
        return UpgradeCheck(
            schema=schema,
            unfinished=unfinished,
            known=catalog.known_definitions,
            unread={named: tuple(ids) for named, ids in unread.items()},
            precautions=dict(precautions),
        )

    await check_switch(config)
    found = await read_without_migrating(config.journal, read_journal)
    return found or UpgradeCheck(schema=None, unfinished={}, known=catalog.known_definitions, unread={})


def _can_read_plan(definition: SagaDefinition[Ports], params: str) -> bool:
    try:
        plan = json.loads(params)["plan"]
        for part in definition.parts:
            if part.when(plan) and isinstance(part, ApprovalGate):
                part.planned(plan)
    except KeyError, TypeError, ValueError:
        return False
    return True


def format_counts(commands: ByDefinition) -> str:
    """Format counts per definition, such as `3 of SEO_ARTICLE_PUBLISH v1`."""
    return ", ".join(f"{len(ids)} of {name} v{version}" for (name, version), ids in sorted(commands.items()))


async def alert_about_stranded(at: Installation, notifier: Notifier) -> None:
    """Alert once per missing definition whose commands are overdue. Runs until cancelled."""
    while True:
        try:
            before_ms = at.clock.now_ms() - int(TURN_S * 1000)
            left = await at.store.read(
                partial(active_roots_by_definition, but=at.catalog.known_definitions, due_before_ms=before_ms)
            )
            if bool(left) and await at.store.transact(
                partial(_record_missing_definitions, left, at.clock.now_ms()), locks=schedule.LOCKS
            ):
                await notifier.alert(stranded_alert(left))
        except StoreError as error:
            if not at.store.outage.explains(error):
                log.warning("could not check for stranded commands: %s", error.code)
        await asyncio.sleep(TURN_S)


def _record_missing_definitions(left: ByDefinition, now_ms: int, conn: Connection) -> bool:
    """Record the missing definitions, and return whether any of them was not recently seen by a worker."""
    names = [f"missing:{name}:{version}" for name, version in left]
    new = any(now_ms - schedule.last_start_ms(conn, name, now_ms) > 3 * TURN_S * 1000 for name in names)
    for name in names:
        periodic_jobs.record_running(conn, name, now_ms=now_ms)
    return new


def stranded_alert(left: ByDefinition) -> Alert:
    """Build the alert for stranded commands."""
    lines = [
        f"{name} v{version}: {', '.join(ids[:NAMED_MAX])}{' …' if len(ids) > NAMED_MAX else ''}"
        for (name, version), ids in sorted(left.items())
    ]
    summary = f"no running worker supports the workflow version of these commands: {format_counts(left)}"
    return Alert(kind="definition.missing", summary=summary, lines=(*lines, _STRANDED))
