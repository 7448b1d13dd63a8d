"""Accepts the pictures and files that agents upload, within their quotas, and removes those that have expired."""

import hashlib
import math
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.proposal import IntakeRefused
from execution.store.access import authority
from execution.store.commands import given_files, registry, uploads
from execution.store.commands.uploads import KEPT_MS, Upload
from execution.store.connection import Connection
from execution.store.incarnation import expiry_clock_ms
from execution.store.writer import Store

MIB: Final = 1024 * 1024
COUNTED_BYTES_MIN: Final = 128 * 1024
"""A smaller file counts as this much, so that the quota also limits the number of files."""
_SHARED_SETTING: Final = "[limits] content_mib_per_day in remit.toml, which all agents share"


@dataclass(frozen=True, slots=True, kw_only=True)
class Uploader:
    """An agent, its own quota and that of all agents together. `setting` tells an operator where its own is set."""

    tenant: str
    principal: str
    decision_id: str
    own_mib: int
    shared_mib: int
    setting: str


def check_before_body(conn: Connection, uploader: Uploader, size: int, now_ms: int) -> None:
    """Refuse an upload that cannot succeed, whatever its bytes are. Raises IntakeRefused."""
    counted = uploads.recent(conn, now_ms)
    # It may repeat an upload whose response was lost, which counts only once.
    alike = next((each for each in counted if (each.principal, each.size) == (uploader.principal, size)), None)
    _check_access(conn, uploader, now_ms)
    _check_quotas([each for each in counted if each is not alike], uploader, size, now_ms)


def accept_upload(conn: Connection, uploader: Uploader, content: bytes, media_type: str, now_ms: int) -> str:
    """Store a picture and return its hash. The transaction must hold `uploads.LOCKS`. Raises IntakeRefused."""
    sha256 = _check_upload(conn, uploader, content, now_ms)
    uploads.put(conn, uploader.principal, content, media_type=media_type, now_ms=now_ms)
    return sha256


def accept_file(conn: Connection, uploader: Uploader, content: bytes, name: str, now_ms: int) -> given_files.FileRecord:
    """Like `accept_upload`, for a file that the agent gives to itself."""
    sha256 = _check_upload(conn, uploader, content, now_ms)
    agent = uploader.principal
    uploads.record(conn, agent, sha256, len(content), now_ms)
    return given_files.put(conn, content, tenant=uploader.tenant, principal=agent, name=name, by=agent, now_ms=now_ms)


def _check_upload(conn: Connection, uploader: Uploader, content: bytes, now_ms: int) -> str:
    sha256 = hashlib.sha256(content).hexdigest()
    counted = uploads.recent(conn, now_ms)
    others = [each for each in counted if (each.principal, each.sha256) != (uploader.principal, sha256)]
    _check_access(conn, uploader, now_ms)
    _check_quotas(others, uploader, len(content), now_ms)
    return sha256


async def expire_uploads(store: Store, now_ms: int) -> None:
    """Remove one file at a time, so that commands do not wait for it."""
    for upload in await store.read(partial(uploads.expired, now_ms=now_ms)):
        # A repeated upload can overwrite the timestamp of a proposal that is accepted at the same moment.
        users = await store.read(partial(registry.roots_using_content, sha256=upload.sha256, limit=1))
        await store.transact(partial(uploads.mark_used if users else uploads.remove, upload=upload))
    for record in await store.read(partial(given_files.expired, now_ms=now_ms)):
        await store.transact(partial(given_files.remove, record=record), locks=given_files.LOCKS)


def _check_access(conn: Connection, uploader: Uploader, now_ms: int) -> None:
    decision = authority.find_decision(conn, uploader.decision_id)
    if decision and (decision.closed_at_ms is not None or decision.valid_until_ms <= expiry_clock_ms(conn, now_ms)):
        raise IntakeRefused(ErrorCode.DECISION_CLOSED)
    if not uploader.own_mib:
        detail = f"This access includes no uploads. An operator can grant a quota with {uploader.setting}."
        raise IntakeRefused("upload_not_granted", detail=detail)


def _check_quotas(counted: Sequence[Upload], uploader: Uploader, size: int, now_ms: int) -> None:
    own = [each for each in counted if each.principal == uploader.principal]
    _check_quota(own, size, uploader.own_mib, uploader.setting, now_ms)
    _check_quota(counted, size, uploader.shared_mib, _SHARED_SETTING, now_ms)


def _check_quota(counted: Sequence[Upload], size: int, quota_mib: int, setting: str, now_ms: int) -> None:
    limit = quota_mib * MIB
    total = _counted_bytes(size) + sum(_counted_bytes(each.size) for each in counted)
    if total <= limit:
        return
    detail = f"This upload would exceed the quota of {quota_mib:,} MiB in 24 hours. To raise it, use {setting}."
    remaining = total
    for oldest in counted:
        remaining -= _counted_bytes(oldest.size)
        if remaining <= limit:
            wait_s = math.ceil((oldest.created_at_ms + KEPT_MS - now_ms) / 1000)
            raise IntakeRefused("quota_content", detail=detail, limit=limit, actual=total, retry_after_s=wait_s)
    raise IntakeRefused("payload_too_large", detail=detail, limit=limit, actual=size)  # waiting would not help


def _counted_bytes(size: int) -> int:
    return max(size, COUNTED_BYTES_MIN)
