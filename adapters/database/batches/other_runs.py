"""Finds other changes in batches by their markers: those with the same statement, and those in an undo's way."""

import hashlib
import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from adapters.database.batches.ledger import Tally
from adapters.database.connection.session import Session
from adapters.database.marker_table import MarkerTable
from adapters.database.review.summary import rows
from adapters.database.statement.text import Fragment


@dataclass(frozen=True)
class Run:
    """A change that has made at least one batch."""

    command: str
    tally: Tally

    @property
    def is_in_effect(self) -> bool:
        """Whether it has changed a row that no undo has restored."""
        return self.tally.restored < self.tally.inserted + self.tally.updated + self.tally.deleted


def statement_digest(text: Fragment) -> str:
    """Identify a statement, whatever its spacing, comments and the case of its keywords."""
    tokens = [(token.is_name, token.kind == "string", token.text) for token in text.tokens]
    return hashlib.sha256(ascii(tokens).encode()).hexdigest()


async def runs_of(session: Session, own_key: str, digest: str) -> list[Run]:
    """Return the other runs of a statement, newest first."""
    return await _runs(session, own_key, f'%"statement": "{digest}"%')


async def later_runs(session: Session, own_key: str, moment: str, tables: Collection[str]) -> list[Run]:
    """Return the changes to these tables that began after `moment` and are still in effect, newest first."""
    found = await _runs(session, own_key, '%"tables": ["%')
    later = (each for each in found if _began(each) > datetime.fromisoformat(moment))
    return [each for each in later if each.is_in_effect and not set(tables).isdisjoint(each.tally.tables)]


def repeat_warning(runs: Sequence[Run]) -> str:
    """Return what the agent and the approver are told about earlier runs. Empty if none is in effect."""
    standing = [each for each in runs if each.is_in_effect]
    if not standing:
        return ""
    tally = standing[0].tally
    sentences = [
        f"The same statement has already run: command {standing[0].command} began on {tally.began_at[:10]} and "
        f"changed {rows(tally.done)}{'' if tally.is_finished else ' so far'}."
    ]
    if tally.restored:
        sentences.append("An undo has reversed a part of that.")
    if len(standing) > 1:
        sentences.append(f"It has run {len(standing):,} times in all.")
    return " ".join([*sentences, "Approving this command runs it again, from the first row."])


def _began(run: Run) -> datetime:
    return datetime.fromisoformat(run.tally.began_at)


async def _runs(session: Session, own_key: str, pattern: str) -> list[Run]:
    table = MarkerTable.of(session.settings.kind)(session)
    query = 'SELECT summary FROM MARKER WHERE "key" <> $1 AND summary LIKE $2'
    found = []
    for (summary,) in await table.run(query, own_key, pattern):
        counts = json.loads(summary)
        if counts.get("began_at"):
            command = counts.pop("command")
            del counts["undone"]
            found.append(Run(command, Tally(**counts)))
    return sorted(found, key=_began, reverse=True)
