"""Find the stored files that a proposal refers to, besides its content."""

import re
from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission.new_saga import ARTIFACT
from execution.proposal import IntakeRefused, Proposal, Proposer, StoredArtifact
from execution.store.commands import artifacts, given_files
from execution.store.connection import Connection
from execution.store.writer import Store
from execution.text.picture_sources import STORED_IMAGE

CONTENT_REFS_MAX: Final = 200
HEAD_BYTES: Final = 64
"""How much of a referenced artifact the planner sees, to detect its type."""
_REF: Final = re.compile(STORED_IMAGE.pattern.encode())


async def with_stored_files(store: Store, proposal: Proposal, names: tuple[str, ...], principal: str = "") -> Proposal:
    """Add the size and first bytes of each file. Raises IntakeRefused if an argument names a missing one.

    They are keyed by argument name, or by reference if they appear in the content. A reference in the content may be
    plain text, so the plan decides whether a missing one is an error.
    """
    found: dict[str, StoredArtifact] = {}
    for name in names:
        ref = str(proposal.arguments.get(name))
        if ref.startswith("artifact://") and ref not in proposal.files:
            stored = await store.hot(partial(_find_stored_file, ref, principal))
            if stored is None:
                raise IntakeRefused("payload_missing", field=name)
            found[name] = stored
    for ref in list(dict.fromkeys(map(bytes.decode, _REF.findall(proposal.content or b""))))[:CONTENT_REFS_MAX]:
        if stored := await store.hot(partial(_find_stored_file, ref, principal)):
            found[ref] = stored
    return replace(proposal, stored=found) if found else proposal


async def require_given_files(store: Store, digests: tuple[str, ...], proposer: Proposer, now_ms: int) -> None:
    """Raises IntakeRefused unless the proposer's agent was given each of these files."""
    for sha256 in digests:
        has_file = partial(
            given_files.may_propose_with,
            tenant=proposer.tenant,
            principal=proposer.principal,
            sha256=sha256,
            now_ms=now_ms,
        )
        if not await store.read(has_file):
            raise IntakeRefused(given_files.MISSING, field="arguments", detail=given_files.MISSING_ADVICE)


def _resolve_reference(ref: str, principal: str, conn: Connection) -> str | None:
    """Another agent's upload is treated as missing."""
    from execution.store.commands import uploads

    prefix = uploads.PREFIX if ref.startswith(uploads.PREFIX) else ARTIFACT
    sha256 = ref.removeprefix(prefix)
    if uploads.is_uploader(conn, principal, sha256):
        return sha256
    if ref.startswith(ARTIFACT):
        return None if uploads.is_unused(conn, sha256) else sha256
    return artifacts.resolve_name(conn, ref.removeprefix("artifact://"))


def _find_stored_file(ref: str, principal: str, conn: Connection) -> StoredArtifact | None:
    sha256 = _resolve_reference(ref, principal, conn)
    known = artifacts.size_and_head(conn, sha256, HEAD_BYTES) if sha256 else None
    return StoredArtifact(sha256=sha256, size=known[0], head=known[1]) if sha256 and known else None
