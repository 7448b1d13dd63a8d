"""Find the stored files that a proposal refers to, besides its content."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission.new_saga import ARTIFACT
from execution.proposal import IntakeRefused, Proposal, StoredArtifact
from execution.store._commands import artifacts
from execution.store.connection import Connection
from execution.store.writer import Store
from execution.text.lint import STORED_IMAGE

CONTENT_REFS_MAX: Final = 200
HEAD_BYTES: Final = 64
"""How much of a referenced artifact the planner sees, to detect its type."""
_REF: Final = re.compile(STORED_IMAGE.pattern.encode())


async def with_stored_files(store: Store, proposal: Proposal, names: tuple[str, ...]) -> Proposal:
    """Add the size and first bytes of each file. Raises IntakeRefused if an argument names a missing one.

    They are keyed by argument name, or by reference if they appear in the content. A reference in the content may be
    plain text, so the plan decides whether a missing one is an error.
    """
    found: dict[str, StoredArtifact] = {}
    for name in names:
        ref = str(proposal.arguments.get(name))
        if ref.startswith("artifact://") and ref not in proposal.files:
            stored = await store.hot(partial(_find_stored_file, ref))
            if stored is None:
                raise IntakeRefused("payload_missing", field=name)
            found[name] = stored
    for ref in list(dict.fromkeys(map(bytes.decode, _REF.findall(proposal.content or b""))))[:CONTENT_REFS_MAX]:
        if stored := await store.hot(partial(_find_stored_file, ref)):
            found[ref] = stored
    return replace(proposal, stored=found) if found else proposal


def _find_stored_file(ref: str, conn: Connection) -> StoredArtifact | None:
    by_hash = ref.startswith(ARTIFACT)
    sha256 = ref.removeprefix(ARTIFACT) if by_hash else artifacts.resolve_name(conn, ref.removeprefix("artifact://"))
    known = artifacts.size_and_head(conn, sha256, HEAD_BYTES) if sha256 else None
    return StoredArtifact(sha256=sha256, size=known[0], head=known[1]) if sha256 and known else None
