"""The composition root: opens a home, checks whether its journal was restored, and builds the `Installation`.

No production credential is read here. `server.intents.ports` builds the adapters that need them.
"""

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import replace
from typing import Final

from _remit.collector import end_start_up
from execution.articles.status.reader import ArticleStatusReader
from execution.core.command import Command
from execution.settings import EngineSettings, TenantQuotas
from execution.store.access import changes
from execution.store.errors import StoreUnavailable, StoreUnusable
from execution.store.incarnation import (
    JournalIdentity,
    attach_home,
    establish_identity,
    has_changed,
    has_lost_events,
    stored_identity,
)
from execution.store.writer import Store
from server.configuration import access_edits, removed_people, restored_people
from server.configuration.loader import CONFIG_NAME, JOURNAL_COPY_MARKER, Config, ConfigError
from server.configuration.settings import Settings
from server.configuration.windows import parse_windows
from server.machine import SystemClock, SystemJitter, UlidGenerator, new_secret
from server.runtime.connections.database_clock import journal_clock
from server.runtime.connections.journal import check_loaded, open_journal, using_postgresql
from server.runtime.connections.wakeups import OccasionalSender
from server.runtime.installation import Installation, throttle_rules

__all__ = [
    "Installation",
    "SystemClock",
    "SystemJitter",
    "UlidGenerator",
    "engine_settings",
    "new_secret",
    "open_for_inspection",
    "open_installation",
    "throttle_rules",
]

log = logging.getLogger("remit.app")

MIB: Final = 1_048_576


Identify = Callable[[Config, Store, SystemClock, UlidGenerator], Awaitable[JournalIdentity]]


@asynccontextmanager
async def open_installation(config: Config, *, skip_invalid_intents: bool = False) -> AsyncIterator[Installation]:
    """Open a home. A copied or restored journal is frozen first. Raises StoreError, CommandFailed.

    `skip_invalid_intents` is for commands that inspect the home or take access away, so they also work before the
    people of a restored home are confirmed.
    """
    if not skip_invalid_intents:
        check_loaded(config)
    async with _open_installation(config, _establish_identity, skip_invalid_intents) as at:
        if removed_people.remembered(config.home).change_count:
            from server.jobs.removal_watch import require_confirmation_if_due

            require_confirmation_if_due(at.config)
        if not skip_invalid_intents:
            restored_people.check_confirmed(config.home)
        async with _checking_for_restores(at):
            await _record_access_edits(at)
            yield at
            await _record_access_edits(at)


def _checking_for_restores(at: Installation) -> AbstractAsyncContextManager[None]:
    """Only a PostgreSQL journal can be restored under a running process."""
    if not at.config.uses_postgresql:
        return nullcontext()
    from server.jobs.journal.restore_check import RestoreCheck

    return RestoreCheck(at.config, at.store, at.clock, at.ids).repeating()


async def _record_access_edits(at: Installation) -> None:
    """Most commands find none, and do not load the audit trail."""
    if access_edits.has_edits(at.config.home):
        from server.jobs.access_watch import record_waiting_edits

        await record_waiting_edits(at)


@asynccontextmanager
async def open_for_inspection(config: Config) -> AsyncIterator[Installation]:
    """Open a home without reacting to a copied or restored journal. Raises StoreError."""
    async with _open_installation(config, _identity_as_stored, skip_invalid_intents=True) as at:
        yield at


@asynccontextmanager
async def _open_installation(
    config: Config, identify: Identify, skip_invalid_intents: bool
) -> AsyncIterator[Installation]:
    from server.intents.registry import build_catalog

    store = await open_journal(config)
    async with AsyncExitStack() as cleanup:
        cleanup.push_async_callback(store.close)
        clock = await cleanup.enter_async_context(journal_clock(store))
        ids = UlidGenerator(clock)
        identity = await identify(config, store, clock, ids)
        config = await _without_removed_people(config, store)
        if config.uses_postgresql:
            from server.intents import sharing

            cleanup.enter_context(using_postgresql(config.home))
            await sharing.download_intent_files(config, store)
        catalog = build_catalog(config, skip_invalid=skip_invalid_intents)

        def still_approves(name: str, root: Command) -> bool:
            from server.permissions import approving  # few statuses need the keys that it loads

            return approving.still_approves(config, name, root)

        at = Installation(
            config=config,
            clock=clock,
            ids=ids,
            store=store,
            catalog=catalog,
            status=ArticleStatusReader(store, catalog, clock, checks_workers=True, still_approves=still_approves),
            engine=engine_settings(config.settings),
            identity=identity,
        )
        sender = OccasionalSender(at)
        cleanup.push_async_callback(sender.close)
        end_start_up()
        yield replace(at, wake=sender.publish)


async def _without_removed_people(config: Config, store: Store) -> Config:
    """Apply the removals that the journal records. A home whose access has never changed loads nothing for that."""
    if not await _has_access_changes(store):
        removed_people.remember(config.home, removed_people.RemovedPeople())
        return config
    from server.jobs.removal_watch import read_removals

    await read_removals(config, store)
    return replace(config, settings=removed_people.without_removed(config.settings, config.home))


async def _has_access_changes(store: Store) -> bool:
    try:
        return bool(await store.hot(changes.count))
    except StoreUnavailable:
        if await store.hot(changes.has_table):
            raise
        return False  # a move marked an older journal as current, which `remit migrate` corrects


async def _establish_identity(config: Config, store: Store, clock: SystemClock, ids: UlidGenerator) -> JournalIdentity:
    """Return the journal's identity, first suspending all work if it was copied or restored.

    The new incarnation is written last, so an interrupted start repeats the whole procedure.
    """
    known = await store.hot(stored_identity)
    if known is not None:
        _check_identity(config, known)
    if config.has_journal_copy:  # it cannot run, and is frozen once it has been loaded
        await _reapply_erasures(config, store, clock)
        return await _identity_as_stored(config, store, clock, ids)
    incarnation = ids.new("inc")
    if (guard := attach_home(store, config.home, ids.new("host"))) is not None:
        from server.jobs.journal.restore_check import RestoreCheck

        if known is None:
            installation = config.settings.installation.id
            await establish_identity(store, installation=installation, incarnation=incarnation, now_ms=clock.now_ms())
        guard.enforced = True
        await RestoreCheck(config, store, clock, ids).run()
        identity = await _identity_as_stored(config, store, clock, ids)
        _check_identity(config, identity)
        return identity
    if await has_changed(store):
        from execution.engine.after_restore import freeze_after_restore
        from execution.policy.restrictions import freeze_everything, lost_events_act_id

        (config.home / JOURNAL_COPY_MARKER).unlink(missing_ok=True)  # the restored home has stayed on SQLite
        if config.settings.team.is_shared:
            restored_people.mark_copied(config.home)
        if await store.hot(
            has_lost_events
        ):  # `establish_identity` overwrites this evidence, and `confirm-move` needs it
            act_id, reason = (
                lost_events_act_id(incarnation),
                "the journal was restored and its latest events are missing",
            )
            await store.transact(lambda conn: freeze_everything(conn, act_id, reason=reason, now_ms=clock.now_ms()))
        log.warning(
            "this journal is a copy or was restored: writes are frozen, older tokens are refused, and %d unfinished "
            "commands have unknown outcomes. If Remit did not run after the copy was made, run `remit confirm-move`. "
            "Otherwise run `remit checkpoint --restart`, rule on `remit review ls`, then run `remit freeze off`",
            await freeze_after_restore(store, clock, ids, incarnation),
        )
    await _reapply_erasures(config, store, clock)
    identity = await establish_identity(
        store, installation=config.settings.installation.id, incarnation=incarnation, now_ms=clock.now_ms()
    )
    _check_identity(config, identity)
    return identity


async def _reapply_erasures(config: Config, store: Store, clock: SystemClock) -> None:
    """Erase content again that a restored backup brought back."""
    from execution.store.maintenance.erased import reappeared_content

    if not await store.hot(reappeared_content):
        return  # every command comes here, and need not load the rest
    from execution.admin.erasure import reapply_erasures
    from execution.store.maintenance.diagnostics import truncate_wal

    if again := await reapply_erasures(store, clock):
        from server.jobs.journal.archive import erase_in_archives

        emptied = truncate_wal(config.database)
        rest = "" if emptied else "; a copy stays in the write-ahead log while another process reads it"
        for sha256 in again:
            await erase_in_archives(config, sha256, clock.now_ms())
        log.warning("the restored journal contained %d erased artifacts, which were erased again%s", len(again), rest)


async def _identity_as_stored(config: Config, store: Store, clock: SystemClock, ids: UlidGenerator) -> JournalIdentity:
    attach_home(store, config.home, ids.new("host"))
    known = await store.hot(stored_identity)
    if known is None:
        raise StoreUnusable("the journal has not been initialized", "run `remit ls` once to initialize it")
    return known


def _check_identity(config: Config, identity: JournalIdentity) -> None:
    if identity.installation != config.settings.installation.id:
        fix = f'Set id = "{identity.installation}" under [installation], or choose another home with --home.'
        raise ConfigError(
            f"{config.home / CONFIG_NAME}, installation.id", "does not match the journal in this home", fix
        )


def engine_settings(settings: Settings) -> EngineSettings:
    """Build the engine settings from the configuration, scaled by `time_scale`."""
    section, scale, limits = settings.engine, settings.engine.time_scale, settings.limits
    return EngineSettings(
        preview_ceiling_s=section.preview_ceiling_s,
        lease_s=section.lease_s * scale,
        renew_s=section.renew_s * scale,
        sweep_s=section.sweep_s * scale,
        slots=section.slots,
        retry_window_s=section.retry_window_s,
        traced_systems=frozenset(settings.traces.send_to),
        spacing_s={name: site.spacing_s * scale for name, site in settings.site.items()},
        windows=parse_windows(settings),
        quotas=TenantQuotas(
            open_commands=limits.open_commands,
            proposals_per_day=limits.proposals_per_day,
            content_bytes_per_day=limits.content_mib_per_day * MIB,
        ),
    )
