"""Runs queued reads in a worker, and deletes old ones.

A worker runs only the operations in its own catalog. Reads share a system's rate limit with writes, but their failures
never open its circuit breaker.
"""

import asyncio
import json
import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.reads import check_authority, prefetch_authority, read_restriction_scopes
from execution.bus.signals import FAST_POLL_S, NEW_READ
from execution.core.calls.media import join_media, split_media
from execution.core.calls.refusals import MASK
from execution.core.exported_file import ExportResult
from execution.core.outcomes import CannotTell, FailureClass, Unprepared
from execution.core.stale_reads.digests import pack_digests
from execution.engine.context_switches import end_waiting_if_switch
from execution.engine.leased_saga import WorkerContext
from execution.engine.scheduling.throttle import SystemPaused
from execution.intents.excerpts import safe_media
from execution.intents.reads.deadlines import read_deadline
from execution.intents.reads.recheck import run_recheck
from execution.intents.redaction import REDACTED, contains_secret, without_credentials
from execution.intents.user_code import UserCodeError, catch_user_errors
from execution.ports import Ports
from execution.ports.reads import (
    BASE_VERSION,
    RESULT_BYTES_MAX,
    ReadCaller,
    ReadFailed,
    ReadOperation,
    ReadRequest,
)
from execution.store.batches.idle_poll import IdlePoll
from execution.store.batches.jobs import PrefetchingWork
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.reads import digests, exports, reads
from execution.store.reads.reads import ReadRecord

RUNNING_MAX: Final = 64
PER_SYSTEM_MAX: Final = 4
"""Reads that hold or wait for one system's permits, so that a burst of reads cannot fill the queue of writes."""
PURGE_S: Final = 60.0
DEPTH_MAX: Final = 64
_INLINE_CHARS_MAX: Final = 65_536
"""A larger result is searched for secrets in a thread, so that it holds up no other read."""
_FILE: Final = "file"
"""The key of an export's file among the columns of an outcome."""
_ERROR_CODE: Final = re.compile(r"[a-z0-9_.-]{1,64}")


class ReadRunner:
    """One worker's executor of reads. It keeps their arguments and row counts for `kept_days`, or else for an hour."""

    def __init__(self, env: WorkerContext, ports: Ports, idle: IdlePoll | None = None, *, kept_days: int = 0) -> None:
        self._kept_ms = max(kept_days * reads.DAY_MS, reads.CONTENT_KEPT_MS)
        self._purged_until_ms = 0
        self._env = env
        self._idle = idle or IdlePoll((), env.clock.now_ms)
        self._ports = replace(ports, journal=env.store)
        self._known = {*env.catalog.reads, reads.RECHECK}  # any saga can have a review to look up
        self._running: set[asyncio.Task[None]] = set()
        self._turns = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(PER_SYSTEM_MAX))

    async def run(self, stop: asyncio.Event | None = None) -> None:
        """Serve until cancelled. Once `stop` is set, new reads are left to other workers."""
        env, purge_at_s, signalled = self._env, 0.0, False
        async with asyncio.TaskGroup() as tasks:
            while True:
                mark = env.signals.mark()
                with suppress(StoreError):  # the worker's sweep reports an unavailable journal
                    for read in [] if stop and stop.is_set() else await self._claim_pending_reads(signalled=signalled):
                        task = tasks.create_task(self._run_and_record_read(read), name=f"remit-{read.command_id}")
                        self._running.add(task)
                        task.add_done_callback(self._forget_finished_task)
                    if env.clock.awake_s() >= purge_at_s and not await self.purge():
                        purge_at_s = env.clock.awake_s() + PURGE_S
                signalled = await env.signals.wait(NEW_READ, mark, self._poll_interval_s())

    def _poll_interval_s(self) -> float:
        env = self._env
        return env.settings.sweep_s if env.signals.is_connected() else min(env.settings.relay_s, FAST_POLL_S)

    def _forget_finished_task(self, task: asyncio.Task[None]) -> None:
        if len(self._running) >= RUNNING_MAX:  # reads may have been left in the queue
            self._env.signals.deliver(NEW_READ)
        self._running.discard(task)

    async def purge(self) -> bool:
        """Delete one batch of expired content and records. Return whether there was any."""
        store = self._env.store
        now_ms = self._env.clock.now_ms()
        kept_since_ms = now_ms - self._kept_ms
        contents, rows = await store.read(partial(reads.expired_read_ids, now_ms=now_ms, kept_ms=self._kept_ms))
        contents += await store.read(
            partial(reads.expired_summary_ids, since_ms=self._purged_until_ms, before_ms=kept_since_ms)
        )
        expired = await store.read(partial(digests.expired_digest_ids, now_ms=now_ms))
        files = await store.read(partial(exports.expired_ids, now_ms=now_ms))
        if not (contents or rows or expired or files):
            self._purged_until_ms = kept_since_ms
            await self._env.opened_digests.drop_deleted(store)
            return False
        summaries = await store.read(partial(reads.summaries_of, command_ids=contents, since_ms=kept_since_ms))
        new = await self._digests_of(contents, now_ms)

        def replace_contents(conn: Connection) -> None:
            digests.replace_digests(conn, new, expired)
            exports.erase(conn, files)
            reads.purge(conn, contents, rows, summaries)

        await store.transact(replace_contents, locks=reads.LOCKS)
        return True

    async def _digests_of(self, command_ids: Collection[str], now_ms: int) -> dict[str, str]:
        """Return what goes on guarding writes once these reads have lost their content."""
        systems = list(self._env.catalog.servers)
        if not (systems and command_ids):
            return {}
        cipher = self._ports.cipher
        load = partial(digests.contents_to_digest, command_ids=command_ids, systems=systems, now_ms=now_ms)
        found = {}
        with suppress(Unprepared):  # the cipher logs that it has no key, and the content must still go on time
            for command_id, arguments, result in await self._env.store.read(load):
                packed = pack_digests(arguments, result, self._digest_key)
                found[command_id] = cipher.encrypt(packed, command_id) if cipher else packed
                await asyncio.sleep(0)  # a batch of large results must not stall the worker
        return found

    @cached_property
    def _digest_key(self) -> bytes:
        return self._env.ids.new("key").encode()

    async def _claim_pending_reads(self, *, signalled: bool) -> list[ReadRecord]:
        """A poll usually finds nothing, so it looks first and does not take the write lock."""
        env, limit = self._env, RUNNING_MAX - len(self._running)
        now_ms, known = env.clock.now_ms(), self._known
        if not limit:
            return []
        if not signalled:
            if self._idle.can_skip():
                return []
            waiting = await env.store.hot(PrefetchingWork(lambda conn: reads.queued_read_ids(conn, now_ms, known)))
            if not waiting:
                self._idle.found_nothing()
                return []
        return await env.store.transact(
            lambda conn: reads.claim(conn, now_ms, known, env.owner, limit), locks=reads.LOCKS
        )

    async def _run_and_record_read(self, read: ReadRecord) -> None:
        env = self._env
        with suppress(StoreError, TimeoutError):  # without an outcome, the read fails at its deadline
            async with read_deadline(env, read):
                operation = env.catalog.reads.get((read.intent, read.operation))
                outcome = await (self._run_throttled(read, operation) if operation else run_recheck(env, read))
            await env.store.transact(partial(self._record_outcome, read.command_id, outcome), locks=reads.LOCKS)
            env.signals.send(read.command_id)

    def _record_outcome(self, command_id: str, outcome: Mapping[str, Any], conn: Connection) -> None:
        now_ms = self._env.clock.now_ms()
        columns = dict(outcome)
        if file := columns.pop(_FILE, None):
            exports.add(conn, command_id, file, now_ms)
        reads.finish(conn, command_id, now_ms, **columns)

    async def _run_throttled(self, read: ReadRecord, operation: ReadOperation) -> dict[str, Any]:
        env, throttle = self._env, operation.throttle(read.place)
        try:
            async with self._turns[throttle]:
                await env.pace.wait(throttle, tenant=f"reads of {read.tenant}", urgent=False)
                try:
                    remembered = env.restraints.restricted_among(read_restriction_scopes(read, operation))
                    now_ms = env.clock.now_ms()
                    await env.store.read_for_fence(
                        PrefetchingWork(
                            lambda conn: check_authority(conn, read, operation, now_ms, remembered),
                            lambda conn: prefetch_authority(conn, read, operation),
                        )
                    )
                    if not await end_waiting_if_switch(env, read.intent, read.place, read.operation, read.command_id):
                        raise ReadFailed(ErrorCode.BUSY, retryable=True, retry_after_s=1)
                    with catch_user_errors(f"the read {operation.name}"):
                        return await self._execute_read(read, operation)
                finally:
                    env.pace.release(throttle)
        except SystemPaused:
            return _failure_columns(ReadFailed(ErrorCode.SYSTEM_PAUSED, retryable=True))
        except UserCodeError as error:
            return _failure_columns(ReadFailed("read_failed", retryable=not error.is_bug))
        except (ReadFailed, Unprepared) as error:
            return _failure_columns(error)

    async def _execute_read(self, read: ReadRecord, operation: ReadOperation) -> dict[str, Any]:
        arguments, scopes = json.loads(read.arguments or "{}"), frozenset(read.scopes.split())
        secrets = operation.secrets(read.place) if operation.secrets else ()
        caller = ReadCaller(read.tenant, read.principal, read.created_at_ms)
        request = ReadRequest(place=read.place, arguments=arguments, scopes=scopes, caller=caller)
        try:
            result = await operation.run(self._ports, request)
            self._env.pace.on_result(operation.throttle(read.place), "", True)
            columns = partial(_success_columns, result, _with_current(secrets, operation, read.place))
            if isinstance(result, ExportResult):
                return columns() | {_FILE: result.file}
            return await asyncio.to_thread(columns) if len(_encode_json(result)) > _INLINE_CHARS_MAX else columns()
        except (ReadFailed, Unprepared) as error:
            self._env.pace.on_result(operation.throttle(read.place), error.code, True)
            if error.code == ErrorCode.RATE_LIMITED:  # the system asked all of its callers to wait
                asked = CannotTell(code=error.code, retry_after_s=error.retry_after_s)
                self._env.pace.record_result(operation.throttle(read.place), asked)
            secrets = _with_current(secrets, operation, read.place)
            return _failure_columns(
                ReadFailed(REDACTED) if contains_secret(_failure_columns(error), secrets) else error
            )


def _with_current(earlier: Collection[str], operation: ReadOperation, place: str) -> Collection[str]:
    """A secret can be fetched or renewed during a read. The copy keeps the list's class, which says how to mask."""
    current = operation.secrets(place) if operation.secrets else ()
    if set(current) <= set(earlier):
        return earlier
    merged = copy(current) if isinstance(current, list) else list(current)
    merged.extend(earlier)
    return merged


def _success_columns(result: Mapping[str, Any], secrets: Collection[str]) -> dict[str, str]:
    result, media = split_media(result)
    text = _encode_json(result)
    if (size := len(text.encode())) > RESULT_BYTES_MAX:
        advice = f"The result has {size} bytes, and the limit is {RESULT_BYTES_MAX}. Ask for a smaller part of it."
        raise ReadFailed("result_too_large", advice)
    value = json.loads(text)
    _check_depth(value)
    base_version = value.get(BASE_VERSION)
    if contains_secret(value, secrets):
        if base_version:  # an edit of the redacted text would write the placeholder back
            raise ReadFailed("result_has_secret", "The text contains a credential, so it is not shown. Tell the user.")
        value = _redact_secrets(without_credentials(value, secrets), list(secrets))
        text = _encode_json(value)
    if media:
        text = _encode_json(join_media(value, safe_media(media, secrets)))
    if value.get("is_error") is True:
        return {"result": text, "refusal_code": _refusal_code(value)}
    return {"result": text} | ({BASE_VERSION: base_version} if isinstance(base_version, str) else {})


def _refusal_code(error: Mapping[str, Any]) -> str:
    """Return the reason to record for an error result. The system's message can quote data, so it is never used."""
    code, status = error.get("code"), error.get("status")
    if isinstance(code, str) and _ERROR_CODE.fullmatch(code):
        return code
    if isinstance(status, int) and 300 <= status < 600:
        return f"http_{status}"
    return "tool_error"


def _failure_columns(error: ReadFailed | Unprepared) -> dict[str, str]:
    if isinstance(error, Unprepared):
        retryable = error.failure is FailureClass.TRANSIENT
        error = ReadFailed(error.code, retryable=retryable, retry_after_s=error.retry_after_s)
    if error.code == ErrorCode.ANSWER_TOO_LARGE:
        error = ReadFailed(error.code, "The system's response is too large to read. Ask for a smaller part of it.")
    advice = {"detail": error.detail, "retryable": error.retryable, "retry_after_s": error.retry_after_s}
    return {"error_code": error.code, "result": _encode_json(advice)}


def _encode_json(value: Mapping[str, Any]) -> str:
    """Return JSON that every database can store: lone surrogates are replaced."""
    return json.dumps(dict(value), ensure_ascii=False, separators=(",", ":")).encode(errors="replace").decode()


def _check_depth(value: Any) -> None:
    level = [value]
    for _ in range(DEPTH_MAX):
        children = (child for each in level for child in (each.values() if isinstance(each, dict) else each))
        level = [child for child in children if isinstance(child, dict | list)]
        if not level:
            return
    raise ReadFailed("result_too_large", f"The result is nested more than {DEPTH_MAX} levels deep.")


def _redact_secrets(value: Any, secrets: Collection[str]) -> Any:
    """Hide as little as possible: the words that contain a secret, or else the lines, or else the whole value."""
    if not contains_secret(value, secrets):
        return value
    if isinstance(value, dict):
        return {_redact_secrets(name, secrets): _redact_secrets(item, secrets) for name, item in value.items()}
    if isinstance(value, list):
        return [_redact_secrets(item, secrets) for item in value]
    parts = str(value).splitlines(keepends=True)
    parts = parts if len(parts) > 1 else re.findall(r'[^\s"]+|[\s"]+', str(value))
    if len(parts) < 2:
        return MASK
    halves = (parts[: len(parts) // 2], parts[len(parts) // 2 :])
    text = "".join(_redact_secrets("".join(half), secrets) for half in halves)
    return MASK if contains_secret(text, secrets) else text
