"""Fakes of the Git repository, the site's cache and a webhook receiver."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from execution.core.events import canonical
from execution.core.outcomes import Absent, Answer, Foreign, Landed, Lost, Present, Receipt, Sighting
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import ContentVersion, Event, PullRequest
from execution.simulation.fakes.database_mail import note, note_person
from execution.simulation.fakes.history import Past
from execution.simulation.fakes.pull_requests import Pulls
from execution.simulation.network import Request, Wire

HOOK: Final = "hook"
"""The name of the webhook notification list."""


class Branches:
    """The port `Repository`: tree, commit and branch are one request here, as only the branch is an effect."""

    def __init__(self, wire: Wire) -> None:
        self.wire = wire
        self._heads: Past[Mapping[str, str]] = Past(wire.loop, {})
        self.pulls = Pulls(wire, self._heads)

    @property
    def heads(self) -> Mapping[str, str]:
        """The head commit of each branch."""
        return self._heads.now

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    async def archive(self, version: ContentVersion) -> Prepared:
        return self.wire.request(
            "archive", version.branch, asdict(version), lambda request: self._make(request, version)
        )

    async def observe_archived(self, version: ContentVersion, *, known_commit: str | None) -> Sighting:
        def look(at_s: float) -> Sighting:
            head, receipt = self._heads.at(at_s).get(version.branch), _receipt(version)
            if head is None:
                return Absent()
            ours = head == (known_commit or receipt.version)
            return Present(receipt=receipt, unedited=(receipt,)) if ours else Foreign(code="pushed_to", receipt=receipt)

        return await self.wire.read(look)

    def delete_branch(self, *, branch: str) -> Prepared:
        return self.wire.request(
            "delete_branch", branch, {"branch": branch}, lambda request: self._delete(request, branch)
        )

    async def observe_deleted(self, *, branch: str, commit: str) -> Sighting:
        def look(at_s: float) -> Sighting:
            head = self._heads.at(at_s).get(branch)
            seen = Receipt(resource_id=branch, version=head or "", data={"status": "standing" if head else "deleted"})
            if head is None:
                return Present(receipt=seen)
            return Absent(receipt=seen) if head == commit else Foreign(code="pushed_to", receipt=seen)

        return await self.wire.read(look)

    def open_pull_request(self, request: PullRequest) -> Prepared:
        return self.pulls.open(request)

    async def observe_pull_request(self, request: PullRequest) -> Sighting:
        return await self.pulls.observe(request)

    def close_pull_request(self, *, number: str) -> Prepared:
        return self.pulls.close(number)

    async def observe_closed(self, *, number: str, commit: str) -> Sighting:
        return await self.pulls.observe_closed(number, commit)

    def person_pushes(self, branch: str) -> None:
        """Simulate a manual push to the branch."""
        pushed = hashlib.sha256(f"{self.heads[branch]} and more".encode()).hexdigest()[:40]
        self._heads.becomes({**self.heads, branch: pushed})
        self.pulls.moved(branch, pushed)
        note_person(self.wire, "push", branch)

    def _make(self, request: Request, version: ContentVersion) -> Answer:
        if version.branch in self.heads:
            return Lost(code="already_exists")
        receipt = _receipt(version)
        self._heads.becomes({**self.heads, version.branch: receipt.version})
        note(self.wire, request, "", receipt.version)
        return Landed(receipt=receipt)

    def _delete(self, request: Request, branch: str) -> Answer:
        if branch in self.heads:
            note(self.wire, request, self.heads[branch], "")
            self._heads.becomes({name: head for name, head in self.heads.items() if name != branch})
            self.pulls.moved(branch, None)
        return Landed(receipt=Receipt(resource_id=branch, data={"status": "deleted"}))


class Copies:
    """A fake `Cache` port. Purged URLs serve the current page."""

    def __init__(self, wire: Wire) -> None:
        self.wire = wire

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def purge(self, addresses: tuple[str, ...]) -> Prepared:
        def work(request: Request) -> Answer:
            note(self.wire, request, "", "purged")
            return Landed(receipt=Receipt(resource_id=addresses[0], data={"addresses": len(addresses)}))

        return self.wire.request("purge", addresses[0], {"files": list(addresses)}, work)

    async def observe(self, addresses: tuple[str, ...], purged: Receipt) -> Sighting:
        return await self.wire.read(lambda at_s: Present(receipt=purged))


class Receiver:
    """A fake `Webhook` port. It has no lookup."""

    def __init__(self, wire: Wire) -> None:
        self.wire = wire

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def send(self, event: Event) -> Prepared:
        def work(request: Request) -> Answer:
            note(self.wire, request, "", "accepted")
            return Landed(receipt=Receipt(resource_id=event.event_id))

        return self.wire.request("send", event.event_id, asdict(event), work)


@dataclass(frozen=True, slots=True, kw_only=True)
class Edge:
    """A schedule's fake repository, cache and webhook receiver."""

    branches: Branches
    copies: Copies
    receiver: Receiver

    @property
    def wires(self) -> tuple[Wire, ...]:
        """The connections to these systems."""
        return self.branches.wire, self.copies.wire, self.receiver.wire


def _receipt(version: ContentVersion) -> Receipt:
    commit = hashlib.sha256(canonical(asdict(version)).encode()).hexdigest()[:40]
    data = {"commit_sha": commit, "branch": version.branch, "artifact_hash": version.artifact_hash}
    return Receipt(
        resource_id=version.branch, version=commit, reference=f"https://git.example/{version.branch}", data=data
    )
