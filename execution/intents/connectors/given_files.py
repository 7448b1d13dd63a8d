"""Lets a connector read the files that a person or a bot has handed to the calling agent."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from execution.core.principals import PERSON
from execution.intents.model import Rejected
from execution.ports.journal import JournalReader
from execution.ports.reads import ReadCaller
from execution.store.commands import given_files
from execution.store.commands.given_files import FileRecord
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp


@dataclass(frozen=True, kw_only=True)
class GivenFile:
    """A file that an agent can name in a call.

    Attributes:
        ref: `artifact://files/` and the SHA-256 of its bytes, so an approval of the arguments covers those.
        name: What it was called when it was handed over. A bot can choose any name.
        given_by: The person, or the agent itself.
        given_at: The time in ISO 8601.
    """

    ref: str
    name: str
    given_by: str
    given_at: str


class GivenFiles:
    """`call.files`. A read gets all files of its agent, and a write those that its `files` names."""

    def __init__(self, journal: JournalReader, find: Callable[[Connection], Sequence[FileRecord]]) -> None:
        self._journal = journal
        self._find = find

    async def list(self) -> Sequence[GivenFile]:
        """Return the files, newest first."""
        return [_described(each) for each in await self._journal.read(self._find)]

    async def read(self, ref: str) -> bytes:
        """Return a file's bytes, which are at most 8 MiB. Raises `Rejected` if it is not among them."""
        found = await self._journal.read(lambda conn: given_files.load(conn, self._find(conn), ref))
        if found is None:
            raise Rejected(given_files.MISSING, given_files.MISSING_ADVICE)
        return found[1]


def files_of_agent(journal: JournalReader, caller: ReadCaller) -> GivenFiles:
    """Return what a read may use."""
    return GivenFiles(journal, lambda conn: given_files.current(conn, caller.tenant, caller.at_ms, caller.principal))


def files_of_write(journal: JournalReader, tenant: str, refs: Collection[str]) -> GivenFiles:
    """Return what a write may use. Its admission has checked that its agent was given these."""
    digests = [ref.removeprefix(given_files.PREFIX) for ref in refs]
    return GivenFiles(
        journal, lambda conn: [one for each in digests for one in given_files.records_of(conn, tenant, each)]
    )


def _described(record: FileRecord) -> GivenFile:
    given_by = record.given_by.removeprefix(PERSON) if record.given_by.startswith(PERSON) else "the agent"
    return GivenFile(
        ref=record.ref, name=record.name, given_by=given_by, given_at=format_timestamp(record.created_at_ms)
    )
