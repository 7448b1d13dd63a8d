"""Can the journal be written, by us alone, and what waits in it?"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from execution.policy.restrictions import ended_by_nobody
from execution.ports import Severity, Symptom
from execution.store import archives, authority, diagnostics, erased, periodic_jobs, registry
from execution.store.authority import Restriction
from execution.store.connection import Connection
from execution.store.diagnostics import WAL_BYTES_MAX, Backlog, FileCondition
from execution.store.errors import StoreError, StoreUnusable
from execution.store.incarnation import has_changed
from execution.store.opening import HEAD
from execution.store.periodic_jobs import Round
from execution.store.registry import ByDefinition
from execution.text.timestamps import age
from server.admin.freezes import ending, in_words, since, widest_first
from server.admin.upgrade import told
from server.doctor.open_files import Holder, holders
from server.doctor.report import FROZEN
from server.installation import Installation
from server.jobs.archive import folder
from server.operators import known_operators

FRAMES_KEPT_MAX: Final = 2_000
CLOCK_BACK_S: Final = 2.0
OVERDUE_S: Final = 60.0
WORKER_SEEN_S: Final = 60.0
"""Six of a worker's signs of life."""
REVIEW_OLD_S: Final = 86_400.0
APPROVAL_SOON_S: Final = 6 * 3_600.0
SHUT: Final = frozenset({"database_missing", "database_broken", "database_unavailable", "write_lock_held"})
"""With one of these the journal cannot be opened, or only after a long wait."""
_FULL: Final = "2"


def file_symptoms(database: Path) -> Iterator[Symptom]:
    """Of the file, through a connection of its own."""
    try:
        found = diagnostics.examine_file(database)
    except FileNotFoundError:
        fix = "Restore it from a backup together with its side file, or make another home: a new journal knows nothing."
        yield Symptom(code="database_missing", severity=Severity.PROBLEM, detail=database.name, fix=fix)
        return
    except StoreError as error:
        code = "database_broken" if isinstance(error, StoreUnusable) else "database_unavailable"
        yield Symptom(code=code, severity=Severity.PROBLEM, detail=error.what, fix=error.fix)
        return
    yield _mode(found)
    if diagnostics.has_wal_reset_bug(found.sqlite_version):
        detail = f"SQLite {found.sqlite_version} has a rare race that can lose commits when several processes write"
        fix = "Use a Python with SQLite 3.51.3 or later (or 3.50.7, 3.44.6), unless your vendor has backported the fix."
        yield Symptom(code="sqlite_wal_reset_bug", severity=Severity.WARNING, detail=detail, fix=fix)
    yield _log(found)
    yield from _held(found, holders(database))


def _mode(found: FileCondition) -> Symptom:
    size = f"{found.bytes // 1024} KiB, {found.free_bytes // 1024} of them free for what comes"
    detail = f"SQLite {found.sqlite_version}, {size}, journal_mode {found.journal_mode}"
    if found.journal_mode == "wal":
        return Symptom(code="database_readable", detail=detail)
    fix = "Some program switched the mode: any `remit` command that writes switches it back."
    return Symptom(code="journal_mode_differs", severity=Severity.WARNING, detail=detail, fix=fix)


def _log(found: FileCondition) -> Symptom:
    detail = f"{found.wal_bytes // 1024} KiB, {found.frames_kept} pages held back by a reader"
    if found.frames_kept > FRAMES_KEPT_MAX:
        fix = "End the program that keeps a long read open (see who holds the database): the log grows meanwhile."
        return Symptom(code="log_held_back", severity=Severity.WARNING, detail=detail, fix=fix)
    if found.wal_bytes > WAL_BYTES_MAX:
        fix = "Something held it back once; it is emptied when the last process closes the journal."
        return Symptom(code="log_large", severity=Severity.NOTE, detail=detail, fix=fix)
    return Symptom(code="log_moves_on", detail=detail)


def _held(found: FileCondition, others: tuple[Holder, ...]) -> Iterator[Symptom]:
    named = ", ".join(f"{holder.name} ({holder.pid})" for holder in others if holder.ours)
    strangers = ", ".join(f"{holder.name} ({holder.pid})" for holder in others if not holder.ours)
    yield Symptom(code="database_in_use" if named else "database_free", detail=named)
    if strangers:
        fix = "Only remit may hold the journal open: end that program, or let it read a copy."
        yield Symptom(code="database_held_by_others", severity=Severity.WARNING, detail=strangers, fix=fix)
    if found.write_locked:
        fix = "Somebody keeps a write transaction open; nothing can be accepted or carried out meanwhile."
        detail = f"for {diagnostics.LOCK_WAIT_S} s"
        yield Symptom(code="write_lock_held", severity=Severity.PROBLEM, detail=detail, fix=fix)


async def content_symptoms(at: Installation) -> tuple[Symptom, ...]:
    """Of what is in it."""
    now_ms, known = at.clock.now_ms(), at.catalog.known
    changed = await has_changed(at.store)
    settings = await at.store.hot(diagnostics.settings)
    kept = await at.store.read(archives.files)
    erasures = await at.store.hot(lambda conn: (len(erased.listed(conn)), len(erased.came_back(conn))))

    def read(conn: Connection) -> tuple[Backlog, ByDefinition, Round | None, tuple[str, ...]]:
        waits = diagnostics.backlog(conn, at.tenant, now_ms - int(OVERDUE_S * 1000))
        gone = ended_by_nobody(conn, known_operators(at.config.settings))
        return waits, registry.by_definition(conn, but=known), periodic_jobs.last(conn, periodic_jobs.AUDIT), gone

    waits, unknown, audited, gone = await at.store.read(read)
    return (
        _durable(settings.get("synchronous", _FULL), at),
        _history(changed, at),
        *_archives(at, kept),
        *_erased(*erasures),
        _clock(waits.clock_high_ms, now_ms),
        *_backlog(waits, unknown, now_ms),
        *_standing(await at.store.read(authority.restrictions)),
        _ends(gone),
        *_people(waits, now_ms),
        _audit(at.config.settings.audit.every_h, audited, now_ms),
    )


def _durable(synchronous: str, at: Installation) -> Symptom:
    detail = f"schema {HEAD}, synchronous {'FULL' if synchronous == _FULL else synchronous}"
    if synchronous == _FULL:
        return Symptom(code="commits_are_durable", detail=detail)
    return Symptom(
        code="commits_not_durable", severity=Severity.PROBLEM, detail=detail, fix="Use this release's store."
    )


def _history(changed: bool, at: Installation) -> Symptom:
    if at.identity.installation != at.config.settings.installation.id:
        fix = f'The journal is of installation "{at.identity.installation}": put that id back, or name another home.'
        return Symptom(code="installation_differs", severity=Severity.PROBLEM, detail="installation.id", fix=fix)
    detail = f"{at.identity.installation}, incarnation {at.identity.incarnation}"
    if not changed:
        return Symptom(code="history_unbroken", detail=detail)
    fix = "The journal was copied or restored: the next start freezes everything and puts what is unfinished in doubt."
    return Symptom(code="history_changed", severity=Severity.WARNING, detail=detail, fix=fix)


def _archives(at: Installation, kept: Mapping[str, int]) -> Iterator[Symptom]:
    """Whether what was moved out of the journal is where it is looked for."""
    absent = [file for file in kept if not (folder(at.config) / file).exists()]
    if absent:
        fix = f"Put them back into {folder(at.config)}: the details of old commands stand there alone."
        yield Symptom(code="archives_absent", severity=Severity.NOTE, detail=", ".join(absent), fix=fix)
    elif kept:
        yield Symptom(code="archives_there", detail=f"{len(kept)}, with {sum(kept.values())} events")


def _erased(listed: int, back: int) -> Iterator[Symptom]:
    """Whether what was erased is gone, after a restore too."""
    if back:
        fix = "It came with an older journal: the next command that starts on this home erases it again."
        yield Symptom(code="erased_came_back", severity=Severity.WARNING, detail=f"{back} of {listed}", fix=fix)
    elif listed:
        yield Symptom(code="erased_is_gone", detail=f"{listed} contents; keep the list out of backups of the journal")


def _clock(high_ms: int, now_ms: int) -> Symptom:
    behind_s = (high_ms - now_ms) / 1000
    if behind_s <= CLOCK_BACK_S:
        return Symptom(code="clock_after_journal", detail="now is later than everything that was journaled")
    fix = (
        "Set the clock right: what was over by then stays over, new tokens are refused, and waits are longer than they "
        "should be. If it is right now and was wrong then: `remit clock --trust`."
    )
    detail = f"the journal has seen a time {behind_s:.0f} s later than now"
    return Symptom(code="clock_went_back", severity=Severity.PROBLEM, detail=detail, fix=fix)


def _backlog(waits: Backlog, unknown: ByDefinition, now_ms: int) -> Iterator[Symptom]:
    seen_s = (now_ms - waits.seen_ms) / 1000
    total = sum(waits.states.values())
    detail = f"{total} commands; {waits.unsent} announcements unsent, {waits.watched} attempts on the watch list"
    yield Symptom(code="backlog", detail=detail)
    if waits.overdue:
        late_s = (now_ms - (waits.overdue_since_ms or now_ms)) / 1000
        worker = "no worker has shown a sign of life" if seen_s > WORKER_SEEN_S else "a worker runs"
        detail = f"{waits.overdue} commands should have been looked at, the oldest {age(late_s)} ago; {worker}"
        fix = "Start `remit worker` (or `remit serve`), or look at its log."
        yield Symptom(code="work_overdue", severity=Severity.WARNING, detail=detail, fix=fix)
    elif waits.seen_ms and seen_s > WORKER_SEEN_S:
        detail = f"no worker has shown a sign of life for {age(seen_s)}: nothing is carried out"
        yield Symptom(
            code="no_worker", severity=Severity.WARNING, detail=detail, fix="Start `remit worker` (or `serve`)."
        )
    if unknown:
        fix = "Run a release that has them: commands finish on the version they started with."
        detail = f"{told(unknown)}: this release cannot finish them"
        yield Symptom(code="definition_missing", severity=Severity.PROBLEM, detail=detail, fix=fix)


def _standing(found: tuple[Restriction, ...]) -> Iterator[Symptom]:
    wide = widest_first(found)
    for each in wide:
        detail = f"{in_words(each.scope)}, {since(each)}: nothing of it is sent"
        yield Symptom(code=FROZEN, severity=Severity.WARNING, detail=detail, fix=f"`{ending(each.scope)}` ends that.")
    if len(found) > len(wide):
        detail = f"{len(found) - len(wide)} holds and revocations are in force"
        yield Symptom(code="restricted", severity=Severity.NOTE, detail=detail, fix="See `remit freeze ls`.")


def _ends(gone: tuple[str, ...]) -> Symptom:
    if not gone:
        return Symptom(code="ends_are_signed", detail="every freeze and revocation that ended was ended by an operator")
    fix = (
        "See `remit acts`. Who ended it is no operator any more, has another key, or was nobody: put it in force again."
    )
    detail = f"no longer in force, and no operator of today signed for that: {', '.join(gone)}"
    return Symptom(code="ended_by_nobody", severity=Severity.WARNING, detail=detail, fix=fix)


def _people(waits: Backlog, now_ms: int) -> Iterator[Symptom]:
    if waits.oldest_review_ms is not None:
        old_s = (now_ms - waits.oldest_review_ms) / 1000
        severity = Severity.WARNING if old_s > REVIEW_OLD_S else Severity.NOTE
        detail = f"{waits.reviews} open, the oldest for {age(old_s)}"
        yield Symptom(code="reviews_open", severity=severity, detail=detail, fix="See `remit review ls`.")
    if waits.next_expiry_ms is not None and waits.oldest_approval_ms is not None:
        left_s, old_s = (waits.next_expiry_ms - now_ms) / 1000, (now_ms - waits.oldest_approval_ms) / 1000
        severity = Severity.WARNING if left_s < APPROVAL_SOON_S else Severity.NOTE
        detail = f"{waits.approvals} wait, the oldest for {age(old_s)}; the next expires in {age(max(0.0, left_s))}"
        yield Symptom(code="approvals_wait", severity=severity, detail=detail, fix="See `remit ls`.")


def _audit(every_h: float | None, last: Round | None, now_ms: int) -> Symptom:
    """Whether anybody compares what the journal calls done with what is really there."""
    if every_h is None:
        fix = "Set [audit] every_h where a worker runs, or run `remit audit` from time to time."
        return Symptom(code="audit_off", severity=Severity.NOTE, detail="no worker audits by itself", fix=fix)
    if last is None:
        return Symptom(code="audit_to_come", detail="a worker begins the first one as soon as it runs")
    ended_ms, every_ms = last.ended_ms, every_h * 3_600_000
    since_s = (now_ms - (last.began_ms if ended_ms is None else ended_ms)) / 1000
    if ended_ms is None and since_s * 1000 <= every_ms / 2:
        return Symptom(code="audit_under_way", detail=f"for {age(since_s)}")
    if ended_ms is None or since_s * 1000 > 2 * every_ms:
        detail = f"the last one {'began' if ended_ms is None else 'ended'} {age(since_s)} ago"
        fix = "Look at the worker's log: an audit should have ended."
        return Symptom(code="audit_late", severity=Severity.WARNING, detail=detail, fix=fix)
    found = json.loads(last.result).get("findings", 0)
    detail = f"{age(since_s)} ago: {found} findings"
    severity = Severity.NOTE if found else Severity.FINE
    return Symptom(code="audited", severity=severity, detail=detail, fix="See `remit audit`." if found else "")
