"""Builds a support bundle: the data needed to diagnose one command, without secrets.

Only selected data is included. Credentials appear as references, and proposal content is left out unless requested. All
text is also filtered for tokens and configured secrets, in case one was pasted into a reason or a URL.
"""

import hashlib
import io
import json
import os
import platform
import re
import tarfile
from collections.abc import Callable, Mapping
from dataclasses import asdict
from functools import partial
from importlib import metadata
from pathlib import Path
from typing import Any, Final

from capabilities.credential import redact
from execution.core.calls.check_fields import (
    ALL_CHANGES_FIELD,
    APPROVED_FIELD,
    CHANGE_CONTEXT_FIELD,
    CHANGES_FIELD,
    DELETED_FIELD,
    DIFF_FIELD,
    DIFFERENCE_FIELD,
    FACTS_FIELD,
    FINDINGS_FIELD,
    FORMER_DIFF_FIELD,
    FORMER_STATE_FIELD,
    GUARD_FIELD,
    KEPT_FIELD,
    LOST_TEXT_FIELD,
    MEMO_FIELD,
    NEEDLESS_FIELD,
    PARTS_FIELD,
    RECORD_FIELD,
    STARTUP_FIELD,
    TITLE_FIELD,
    WARNING_FIELD,
)
from execution.core.calls.read_back import LOST_VALUES, NEW_KEYS, NOT_STORED, STORED
from execution.core.command import Approval, Attempt, Command, SagaState
from execution.core.events import JournalEvent, canonical
from execution.proposal import CommandView
from execution.store.access import authority
from execution.store.access.authority import Grant, Restriction
from execution.store.connection import Connection
from execution.store.maintenance.diagnostics import SQLITE_VERSION
from server.configuration.loader import Config, ConfigError, ConfigSecret
from server.configuration.urls import hide_url_passwords
from server.doctor import run_checks
from server.gateway.results import format_time, full_status
from server.intents.places import known_secret_sources
from server.jobs.journal.archive import load_content, load_saga_events
from server.observability.logs import HIDDEN, SECRET_CHARS_MIN
from server.runtime.installation import Installation

ROOT: Final = "remit-bundle"
FILE_MODE: Final = 0o600
LEFT_OUT: Final = "[left out: --with-content]"
_CONTENT_FIELDS: Final = (
    DELETED_FIELD,
    FORMER_DIFF_FIELD,
    ALL_CHANGES_FIELD,
    CHANGE_CONTEXT_FIELD,
    APPROVED_FIELD,
    FORMER_STATE_FIELD,
    MEMO_FIELD,
    RECORD_FIELD,
    DIFFERENCE_FIELD,
    NEEDLESS_FIELD,
    STARTUP_FIELD,
    FACTS_FIELD,
    DIFF_FIELD,
    TITLE_FIELD,
    CHANGES_FIELD,
    WARNING_FIELD,
    FINDINGS_FIELD,
    LOST_TEXT_FIELD,
    PARTS_FIELD,
    KEPT_FIELD,
    GUARD_FIELD,
    LOST_VALUES,
    STORED,
    NOT_STORED,
    NEW_KEYS,
)
PACKAGES: Final = ("mcp", "pydantic", "sqlalchemy", "httpx", "aiosmtplib", "pyjwt", "cryptography")
_TELLING: Final = frozenset(
    {
        "article_id",
        "baseline",
        "command_id",
        "content_bytes",
        "content_format",
        "content_sha256",
        "difference",
        "hidden",
        "intent",
        "object_id",
        "place",
        "plan_hash",
        "policy_hash",
        "policy_version",
        "proposal_hash",
        "publish_at",
        "removed",
        "request_digest",
        "site",
        "steps",
        "target",
        "version",
    }
)
"""Approval subject fields that hold no content: hashes, locations and times."""


class BundleExists(Exception):
    """The bundle file already exists and is not overwritten."""


async def write_bundle(at: Installation, view: CommandView, why: str, file: Path, *, with_content: bool) -> list[str]:
    """Write a .tar.gz and return its member names. Raises BundleExists, or OSError when it cannot be written."""
    saga, told = await at.status.saga(view.command_id), await load_saga_events(at, view.command_id)
    assert saga is not None, "the command was found just now"
    clean = secret_redactor(at.config)

    def read_journal(conn: Connection) -> tuple[Grant | None, tuple[Restriction, ...]]:
        return authority.find_grant(conn, view.command_id), authority.restrictions(conn)

    grant, restrictions = await at.store.read(read_journal)
    report = await run_checks(at.config.home, offline=True)
    documents: dict[str, Any] = {
        "manifest.json": manifest(at, view, with_content=with_content),
        "status.json": full_status(view).model_dump(mode="json", exclude_none=True),
        "journal.json": [_event_json(event, saga, with_content=with_content) for event in told.events],
        "registry.json": [_command_json(row, saga, with_content=with_content) for row in (saga.root, *saga.members)],
        "attempts.json": [_attempt_json(attempt, saga, with_content=with_content) for attempt in saga.attempts],
        "approvals.json": [_approval_json(approval, with_content=with_content) for approval in saga.approvals],
        "reviews.json": [asdict(review) for review in saga.reviews],
        "grant.json": None if grant is None else asdict(grant),
        "restrictions.json": [asdict(restriction) for restriction in restrictions],
        "configuration.json": redacted_configuration(at.config),
        "doctor.json": report.document(),
    }
    files = {name: clean(_to_json_text(document)).encode() for name, document in documents.items()}
    files["why.txt"] = clean(why + "\n").encode()
    if with_content:
        files |= await _plan_artifacts(at, saga)
    _write_tarball(file, files, at.clock.now_ms() // 1000)
    return sorted(files)


def manifest(at: Installation, view: CommandView, *, with_content: bool) -> dict[str, Any]:
    """Describe the bundle's subject, creation time and software versions."""
    return {
        "command_id": view.command_id,
        "made_at": format_time(at.clock.now_ms()),
        "with_content": with_content,
        "installation": at.identity.installation,
        "incarnation": at.identity.incarnation,
        "versions": {
            "remit": metadata.version("remit"),
            "python": platform.python_version(),
            "system": f"{platform.system()} {platform.release()} {platform.machine()}",
            "sqlite": SQLITE_VERSION,
            **{name: metadata.version(name) for name in PACKAGES},
        },
    }


def redacted_configuration(config: Config) -> dict[str, Any]:
    """Return the effective configuration, with secrets as references and mail addresses as counts."""
    document: dict[str, Any] = config.settings.model_dump(mode="json")
    for section in document["notify"].values():
        section["recipients"] = f"{len(section['recipients'])} addresses"
        section["url"] = section["url"] and _host_only(section["url"])
        section["health_path"] = section["health_path"] and HIDDEN
    if command := config.settings.backup.command:  # an argument may be a password or a signed URL
        document["backup"]["command"] = [command[0], HIDDEN]
    for name, intent in config.settings.intent.items():  # Remit cannot tell which of an author's settings are sensitive
        document["intent"][name] = {
            place: values.model_dump(mode="json") | dict.fromkeys(values.model_extra or (), LEFT_OUT)
            for place, values in intent.places().items()
        }
    return document


def _host_only(url: str) -> str:
    """The path and query of a webhook URL are often its credential."""
    found = re.match(r"(https?://)(?:[^/?#]*@)?([\w.:\[\]-]+)", url)
    return f"{found[1]}{found[2]}/{HIDDEN}" if found else HIDDEN


def secret_redactor(config: Config) -> Callable[[str], str]:
    """Return a function that redacts tokens, URL passwords and every secret this user can read."""
    secrets = sorted(
        {s.value for s in _readable_secrets(config) if len(s.value) >= SECRET_CHARS_MIN}, key=len, reverse=True
    )
    forms = [form for secret in secrets for form in (secret, json.dumps(secret)[1:-1])]

    def redact_text(text: str) -> str:
        for form in forms:
            text = text.replace(form, HIDDEN)
        return redact(hide_url_passwords(text, HIDDEN))

    return redact_text


def _readable_secrets(config: Config) -> list[ConfigSecret]:
    """Each secret of the configuration, as far as this user can read it."""
    found: list[ConfigSecret] = []
    for read in (*config.secret_readers(), *(source.read for source in known_secret_sources(config))):
        try:
            secret = read()
        except ConfigError:
            continue
        found += [secret] if secret is not None else []
    return found


def _event_json(event: JournalEvent, saga: SagaState, *, with_content: bool) -> dict[str, Any]:
    step = saga.member(event.command_id).command_type
    body = json.loads(event.body, object_hook=None if with_content else partial(_without_content, saga))
    return {**asdict(event), "type": event.type.value, "body": body, "step": step}


def _without_content(saga: SagaState, fields: dict[str, Any]) -> dict[str, Any]:
    """An intent that is not erasable stores diffs and results in its receipts. Only an article's fields are known."""
    if not saga.kind.writes_article and "resource_id" in fields and isinstance(fields.get("data"), dict):
        return fields | {"data": dict.fromkeys(fields["data"], LEFT_OUT)}
    return fields | {name: LEFT_OUT for name in _CONTENT_FIELDS if name in fields}


def _attempt_json(attempt: Attempt, saga: SagaState, *, with_content: bool) -> dict[str, Any]:
    document = asdict(attempt)
    if not with_content and attempt.receipt:
        document["receipt"] = _receipt_without_content(attempt.receipt, saga)
    return document


def _receipt_without_content(receipt: str, saga: SagaState) -> str:
    return canonical(json.loads(receipt, object_hook=partial(_without_content, saga)))


def _command_json(row: Command, saga: SagaState, *, with_content: bool) -> dict[str, Any]:
    document = asdict(row)
    if not with_content and row.params:
        document["params"] = f"{LEFT_OUT} sha256:{hashlib.sha256(row.params.encode()).hexdigest()}"
    if not with_content and row.receipt:
        document["receipt"] = _receipt_without_content(row.receipt, saga)
    return document


def _approval_json(approval: Approval, *, with_content: bool) -> dict[str, Any]:
    subject: Mapping[str, Any] = json.loads(approval.subject)
    told = {name: value if with_content or name in _TELLING else LEFT_OUT for name, value in subject.items()}
    return {**asdict(approval), "subject": told}


async def _plan_artifacts(at: Installation, saga: SagaState) -> dict[str, bytes]:
    """Return the plan's artifacts, except erased ones."""
    plan = json.loads(saga.root.params)["plan"]
    digests = sorted({str(value) for name, value in plan.items() if name.endswith("_sha256") and value})
    found: dict[str, bytes] = {}
    for digest in digests:
        stored = await load_content(at, digest)
        if stored is not None and stored.content is not None:
            found[f"content/{digest}"] = stored.content
    return found


def _to_json_text(document: Any) -> str:
    return json.dumps(document, indent=1, ensure_ascii=True, default=str) + "\n"


def _write_tarball(file: Path, files: Mapping[str, bytes], now_s: int) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, content in sorted(files.items()):
            entry = tarfile.TarInfo(f"{ROOT}/{name}")
            entry.size, entry.mode, entry.mtime = len(content), FILE_MODE, now_s
            archive.addfile(entry, io.BytesIO(content))
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC, FILE_MODE)
    except FileExistsError:
        raise BundleExists(str(file)) from None
    with os.fdopen(descriptor, "wb") as out:
        out.write(packed.getvalue())
