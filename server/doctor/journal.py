"""Checks the journal's file, durability settings and backlog."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from _remit.error_codes import ErrorCode
from execution.policy.restrictions import lifted_without_signature, restrictions_with_effect
from execution.ports import Severity, Symptom
from execution.store.access.authority import Restriction
from execution.store.commands import registry
from execution.store.commands.registry import ByDefinition
from execution.store.connection import Connection
from execution.store.errors import StoreError, StoreUnusable
from execution.store.fleet import periodic_jobs, workers
from execution.store.fleet.absence import WorkerAbsence, find_absence
from execution.store.fleet.periodic_jobs import JobRun
from execution.store.incarnation import has_changed
from execution.store.maintenance import archives, diagnostics, erased
from execution.store.maintenance.diagnostics import WAL_BYTES_MAX, Backlog, FileCondition
from execution.store.opening import HEAD, read_without_migrating
from execution.text.sizes import format_size
from execution.text.timestamps import format_age
from execution.views.wait_reason import KEEP_OLDER_VERSION
from server.configuration.home_role import exported_role
from server.doctor.open_files import FileHolder, processes_holding
from server.doctor.report import ARCHIVES_ABSENT, FROZEN, NO_WORKER
from server.jobs.journal.archive import archive_folder
from server.operations.access.freezes import describe_origin, describe_scope, freezes_widest_first, lift_command
from server.permissions.operators import known_operators
from server.runtime.installation import Installation
from server.setup.installing.upgrade import format_counts

FRAMES_KEPT_MAX: Final = 2_000
CLOCK_BACK_S: Final = 2.0
OVERDUE_S: Final = 60.0
REVIEW_OLD_S: Final = 86_400.0
APPROVAL_SOON_S: Final = 6 * 3_600.0
SHUT: Final = frozenset(
    {ErrorCode.DATABASE_MISSING, ErrorCode.DATABASE_BROKEN, ErrorCode.DATABASE_UNAVAILABLE, ErrorCode.WRITE_LOCK_HELD}
)
"""Codes meaning that the journal cannot be opened, or only after a long wait."""
_FULL: Final = "2"
_LARGE_BYTES: Final = 10**9


def file_symptoms(database: Path) -> Iterator[Symptom]:
    """Check the database file, using a separate connection."""
    try:
        found = diagnostics.examine_file(database)
    except FileNotFoundError:
        fix = "Restore remit.db and remit.db.incarnation from a backup, or create a new home with `remit init`."
        yield Symptom(code=ErrorCode.DATABASE_MISSING, severity=Severity.PROBLEM, detail=database.name, fix=fix)
        return
    except StoreError as error:
        code = ErrorCode.DATABASE_BROKEN if isinstance(error, StoreUnusable) else ErrorCode.DATABASE_UNAVAILABLE
        yield Symptom(code=code, severity=Severity.PROBLEM, detail=error.what, fix=error.fix)
        return
    yield _check_journal_mode(found)
    yield _check_wal(found)
    yield from _check_other_processes(found, processes_holding(database))


def _check_journal_mode(found: FileCondition) -> Symptom:
    size = f"{format_size(found.bytes)} ({format_size(found.free_bytes)} reusable)"
    detail = f"SQLite {found.sqlite_version}, {size}, journal_mode {found.journal_mode}"
    if found.journal_mode == "wal":
        return Symptom(code="database_readable", detail=detail)
    fix = "Another program changed the journal mode. Run `remit ls` to switch it back to WAL."
    return Symptom(code="journal_mode_differs", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_wal(found: FileCondition) -> Symptom:
    detail = f"{format_size(found.wal_bytes)}, {found.frames_kept} pages held back by a reader"
    if found.frames_kept > FRAMES_KEPT_MAX:
        fix = "Stop the program that has a long read open. The write-ahead log grows until then."
        return Symptom(code="log_held_back", severity=Severity.WARNING, detail=detail, fix=fix)
    if found.wal_bytes > WAL_BYTES_MAX:
        fix = "No action is needed. The write-ahead log is emptied when the last process closes the journal."
        return Symptom(code="log_large", severity=Severity.NOTE, detail=detail, fix=fix)
    return Symptom(code="log_moves_on", detail=detail)


def _check_other_processes(found: FileCondition, others: tuple[FileHolder, ...]) -> Iterator[Symptom]:
    named = ", ".join(f"{holder.name} ({holder.pid})" for holder in others if holder.ours)
    strangers = ", ".join(f"{holder.name} ({holder.pid})" for holder in others if not holder.ours)
    yield Symptom(code="database_in_use" if named else "database_free", detail=named)
    if strangers:
        fix = "Stop that program, or point it at a copy. Only Remit should open the journal."
        yield Symptom(code="database_held_by_others", severity=Severity.WARNING, detail=strangers, fix=fix)
    if found.write_locked:
        fix = "Stop the process that has a write transaction open. No command is accepted or run until then."
        detail = f"for {diagnostics.LOCK_WAIT_S} s"
        yield Symptom(code=ErrorCode.WRITE_LOCK_HELD, severity=Severity.PROBLEM, detail=detail, fix=fix)


async def content_symptoms(at: Installation) -> tuple[Symptom, ...]:
    """Check the journal's contents."""
    now_ms, known = at.clock.now_ms(), at.catalog.known_definitions
    changed = await has_changed(at.store)
    settings = await at.store.hot(diagnostics.durability_settings)
    kept = await at.store.read(archives.event_counts_by_file)
    erasures = await at.store.hot(lambda conn: (len(erased.list_erasures(conn)), len(erased.reappeared_content(conn))))

    def read_journal(conn: Connection) -> tuple[Backlog, ByDefinition, JobRun | None, tuple[str, ...]]:
        waits = diagnostics.backlog(conn, at.tenant, now_ms - int(OVERDUE_S * 1000))
        gone = lifted_without_signature(conn, known_operators(at.config.settings))
        return (
            waits,
            registry.active_roots_by_definition(conn, but=known),
            periodic_jobs.last_run(conn, periodic_jobs.AUDIT),
            gone,
        )

    waits, unknown, audited, gone = await at.store.read(read_journal)
    is_at_work = await at.store.read(lambda conn: workers.is_any_at_work(conn, now_ms))
    absence = await at.store.read(lambda conn: find_absence(conn, now_ms))
    return (
        *(() if at.config.uses_postgresql else (_check_durability(settings["synchronous"], at),)),
        _check_history(changed, at),
        *_check_size(at, await at.store.read(diagnostics.used_bytes)),
        *await _check_archives(at, kept),
        *_check_erasures(*erasures),
        _check_clock(waits.clock_high_ms, now_ms),
        *_check_absence(absence, now_ms),
        *_check_backlog(waits, unknown, now_ms, has_worker=absence is None, is_at_work=is_at_work),
        *_check_restrictions(await at.store.read(restrictions_with_effect)),
        _check_unsigned_lifts(gone),
        *_check_operator_backlog(waits, now_ms),
        _check_audits(at.config.settings.audit.every_h, audited, now_ms),
    )


def _check_durability(synchronous: str, at: Installation) -> Symptom:
    detail = f"schema {HEAD}, synchronous {'FULL' if synchronous == _FULL else synchronous}"
    if synchronous == _FULL:
        return Symptom(code="commits_are_durable", detail=detail)
    return Symptom(
        code="commits_not_durable",
        severity=Severity.PROBLEM,
        detail=detail,
        fix="Reinstall Remit. It must open the journal with synchronous=FULL.",
    )


def _check_history(changed: bool, at: Installation) -> Symptom:
    if at.identity.installation != at.config.settings.installation.id:
        fix = f'Set id = "{at.identity.installation}" under [installation], or choose another home with --home.'
        return Symptom(code="installation_differs", severity=Severity.PROBLEM, detail="installation.id", fix=fix)
    detail = f"{at.identity.installation}, incarnation {at.identity.incarnation}"
    if not changed:
        return Symptom(code="history_unbroken", detail=detail)
    fix = (
        "The journal was copied or restored, so the next start freezes all writes. If you only moved it, "
        "run `remit confirm-move`."
    )
    return Symptom(code="history_changed", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_size(at: Installation, used_bytes: int) -> Iterator[Symptom]:
    """Suggest archiving for a large journal, unless workers already archive it."""
    if used_bytes < _LARGE_BYTES or at.config.settings.retention.older_than_days is not None:
        return
    detail = f"{format_size(used_bytes, decimal=True)}, and each small change adds about 30 KB"
    fix = (
        "Run `remit archive --older-than 180d --shrink` to move old commands out of it, "
        "or set older_than_days under [retention] to let workers archive daily."
    )
    yield Symptom(code="journal_large", severity=Severity.NOTE, detail=detail, fix=fix)


async def _check_archives(at: Installation, kept: Mapping[str, int]) -> list[Symptom]:
    """Check that the archives are here and up to date. A restored one can lack what was archived after the backup."""
    folder = archive_folder(at.config)
    absent = [file for file, events in kept.items() if await _events_in(folder / file) < events]
    if not absent:
        detail = f"{len(kept)}, with {sum(kept.values())} events"
        return [Symptom(code="archives_there", detail=detail)] if kept else []
    fix = f"Copy the latest version of these archives to {folder}. They hold the only details of old commands."
    if at.config.uses_postgresql:
        fix += " The host that wrote one may still have it."
    # An exported home is expected to have only its own.
    severity = Severity.NOTE if exported_role(at.config.home) else Severity.WARNING
    return [Symptom(code=ARCHIVES_ABSENT, severity=severity, detail=", ".join(absent), fix=fix)]


async def _events_in(archive: Path) -> int:
    try:
        return await read_without_migrating(archive, archives.count_events) or 0
    except StoreError:
        return 0


def _check_erasures(listed: int, back: int) -> Iterator[Symptom]:
    """Check that erased content is still gone, including after a restore."""
    if back:
        fix = "A restored backup contains erased content. Run `remit ls` to erase it again."
        yield Symptom(code="erased_came_back", severity=Severity.WARNING, detail=f"{back} of {listed}", fix=fix)
    elif listed:
        yield Symptom(
            code="erased_is_gone",
            detail=f"{listed} artifacts; keep the current remit.db.erased when you restore a backup",
        )


def _check_clock(high_ms: int, now_ms: int) -> Symptom:
    behind_s = (high_ms - now_ms) / 1000
    if behind_s <= CLOCK_BACK_S:
        return Symptom(code="clock_after_journal", detail="the clock is not behind the journal")
    fix = (
        "Correct the system clock. Until then, new tokens are refused and waits take longer. If the clock "
        "is right now and was wrong before, run `remit clock --trust`."
    )
    detail = f"the clock is {behind_s:.0f} s behind the latest time in the journal"
    return Symptom(code="clock_went_back", severity=Severity.PROBLEM, detail=detail, fix=fix)


def _check_absence(absence: WorkerAbsence | None, now_ms: int) -> Iterator[Symptom]:
    """This is never a problem, because a home may simply be stopped. A new home has nothing to report."""
    if absence is None or (absence.last_seen_ms is None and not absence.is_lasting):
        return
    detail = "no worker has ever run, so commands are not being run"
    if absence.last_seen_ms is not None:
        silent_s = max(0, now_ms - absence.last_seen_ms) / 1000
        detail = f"no worker heartbeat for {format_age(silent_s)}, so commands are not being run"
    severity = Severity.WARNING if absence.is_lasting else Severity.NOTE
    fix = "Start `remit up`, its service, or `remit worker`."
    yield Symptom(code=NO_WORKER, severity=severity, detail=detail, fix=fix)


def _check_backlog(
    waits: Backlog, unknown: ByDefinition, now_ms: int, *, has_worker: bool, is_at_work: bool
) -> Iterator[Symptom]:
    total = sum(waits.states.values())
    detail = f"{total} commands, {waits.unsent} unsent outbox entries, {waits.watched} unconfirmed attempts"
    yield Symptom(code="backlog", detail=detail)
    if waits.overdue:
        late_s = (now_ms - (waits.overdue_since_ms or now_ms)) / 1000
        worker = "a worker is running" if has_worker else "no worker is running"
        detail = f"{waits.overdue} commands are overdue, the oldest by {format_age(late_s)}; {worker}"
        fix = "Start `remit worker` (or `remit serve`), or check its log."
        if is_at_work:
            detail = f"{waits.overdue} commands are queued behind other work, the oldest for {format_age(late_s)}"
            fix = "They run in turn. To finish sooner, add a worker or raise their system's `concurrent`."
        yield Symptom(code="work_overdue", severity=Severity.WARNING, detail=detail, fix=fix)
    if unknown:
        fix = (
            f"If you have changed their intent: {KEEP_OLDER_VERSION} Otherwise cancel them, and have them proposed "
            "again. A worker of an earlier release cannot use this journal."
        )
        detail = f"{format_counts(unknown)}: this release cannot finish them"
        yield Symptom(code="definition_missing", severity=Severity.PROBLEM, detail=detail, fix=fix)


def _check_restrictions(found: tuple[Restriction, ...]) -> Iterator[Symptom]:
    wide = freezes_widest_first(found)
    for each in wide:
        detail = f"{describe_scope(each.scope)}, {describe_origin(each)}: writes are stopped"
        yield Symptom(
            code=FROZEN, severity=Severity.WARNING, detail=detail, fix=f"To resume, run `{lift_command(each.scope)}`."
        )
    if len(found) > len(wide):
        detail = f"{len(found) - len(wide)} holds and revocations are in force"
        yield Symptom(code="restricted", severity=Severity.NOTE, detail=detail, fix="See `remit freeze ls`.")


def _check_unsigned_lifts(gone: tuple[str, ...]) -> Symptom:
    if not gone:
        return Symptom(code="ends_are_signed", detail="every lifted freeze and revocation has an operator's signature")
    fix = "Check `remit acts`. Unless a former operator or key lifted them, apply these restrictions again."
    detail = f"lifted without a current operator's signature: {', '.join(gone)}"
    return Symptom(code="ended_by_nobody", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_operator_backlog(waits: Backlog, now_ms: int) -> Iterator[Symptom]:
    if waits.oldest_review_ms is not None:
        old_s = (now_ms - waits.oldest_review_ms) / 1000
        severity = Severity.WARNING if old_s > REVIEW_OLD_S else Severity.NOTE
        detail = f"{waits.reviews} open, the oldest for {format_age(old_s)}"
        yield Symptom(code="reviews_open", severity=severity, detail=detail, fix="See `remit review ls`.")
    if waits.next_expiry_ms is not None and waits.oldest_approval_ms is not None:
        left_s, old_s = (waits.next_expiry_ms - now_ms) / 1000, (now_ms - waits.oldest_approval_ms) / 1000
        severity = Severity.WARNING if left_s < APPROVAL_SOON_S else Severity.NOTE
        oldest, left = format_age(old_s), format_age(max(0.0, left_s))
        detail = f"{waits.approvals} pending, the oldest for {oldest}; the next expires in {left}"
        yield Symptom(code="approvals_wait", severity=severity, detail=detail, fix="See `remit ls`.")


def _check_audits(every_h: float | None, last: JobRun | None, now_ms: int) -> Symptom:
    """Check that audits are comparing the journal with the external systems."""
    if every_h is None:
        fix = "Set [audit] every_h, or run `remit audit` regularly."
        return Symptom(code="audit_off", severity=Severity.NOTE, detail="automatic audits are off", fix=fix)
    if last is None:
        return Symptom(code="audit_to_come", detail="the first audit runs when a worker starts")
    ended_ms, every_ms = last.ended_ms, every_h * 3_600_000
    since_s = (now_ms - (last.began_ms if ended_ms is None else ended_ms)) / 1000
    if ended_ms is None and since_s * 1000 <= every_ms / 2:
        return Symptom(code="audit_under_way", detail=f"for {format_age(since_s)}")
    if ended_ms is None or since_s * 1000 > 2 * every_ms:
        detail = f"the last audit {'began' if ended_ms is None else 'ended'} {format_age(since_s)} ago"
        fix = "An audit is overdue. Check the worker's log."
        return Symptom(code="audit_late", severity=Severity.WARNING, detail=detail, fix=fix)
    found = json.loads(last.result).get("findings", 0)
    detail = f"{format_age(since_s)} ago: {found} findings"
    severity = Severity.NOTE if found else Severity.FINE
    return Symptom(code="audited", severity=severity, detail=detail, fix="See `remit audit`." if found else "")
