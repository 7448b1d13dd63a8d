"""Fakes of the Git repository, the site's cache and a webhook receiver."""

import hashlib
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from execution.core.events import canonical
from execution.core.outcomes import Absent, Foreign, Landed, LookupResult, Lost, Present, Receipt, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import ContentVersion, PullRequest, WebhookEvent
from server.simulation.engine.fakes.database_mail import record_effect, record_manual_change
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.fakes.pull_requests import FakePullRequests
from server.simulation.engine.network import SimulatedNetwork, SimulatedRequest

HOOK: Final = "hook"
"""The name of the webhook notification list."""


class FakeRepository:
    """The port `Repository`: tree, commit and branch are one request here, as only the branch is an effect."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire
        self._heads: StateHistory[Mapping[str, str]] = StateHistory(wire.loop, {})
        self.pulls = FakePullRequests(wire, self._heads)

    @property
    def branch_heads(self) -> Mapping[str, str]:
        """The head commit of each branch."""
        return self._heads.now

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    async def archive(self, version: ContentVersion) -> Prepared:
        return self.wire.request(
            "archive", version.branch, asdict(version), lambda request: self._create_branch(request, version)
        )

    async def observe_archived(self, version: ContentVersion, *, known_commit: str | None) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            head, receipt = self._heads.at(at_s).get(version.branch), _branch_receipt(version)
            if head is None:
                return Absent()
            ours = head == (known_commit or receipt.version)
            return Present(receipt=receipt, unedited=(receipt,)) if ours else Foreign(code="pushed_to", receipt=receipt)

        return await self.wire.read(result_at)

    def delete_branch(self, *, branch: str) -> Prepared:
        return self.wire.request(
            "delete_branch", branch, {"branch": branch}, lambda request: self._delete_branch(request, branch)
        )

    async def observe_deleted(self, *, branch: str, commit: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            head = self._heads.at(at_s).get(branch)
            seen = Receipt(resource_id=branch, version=head or "", data={"status": "standing" if head else "deleted"})
            if head is None:
                return Present(receipt=seen)
            return Absent(receipt=seen) if head == commit else Foreign(code="pushed_to", receipt=seen)

        return await self.wire.read(result_at)

    def open_pull_request(self, request: PullRequest) -> Prepared:
        return self.pulls.open(request)

    async def observe_pull_request(self, request: PullRequest) -> LookupResult:
        return await self.pulls.observe(request)

    def close_pull_request(self, *, number: str) -> Prepared:
        return self.pulls.close(number)

    async def observe_closed(self, *, number: str, commit: str) -> LookupResult:
        return await self.pulls.observe_closed(number, commit)

    def person_pushes(self, branch: str) -> None:
        """Simulate a manual push to the branch."""
        pushed = hashlib.sha256(f"{self.branch_heads[branch]} and more".encode()).hexdigest()[:40]
        self._heads.record_state({**self.branch_heads, branch: pushed})
        self.pulls.on_branch_moved(branch, pushed)
        record_manual_change(self.wire, "push", branch)

    def _create_branch(self, request: SimulatedRequest, version: ContentVersion) -> WriteOutcome:
        if version.branch in self.branch_heads:
            return Lost(code="already_exists")
        receipt = _branch_receipt(version)
        self._heads.record_state({**self.branch_heads, version.branch: receipt.version})
        record_effect(self.wire, request, "", receipt.version)
        return Landed(receipt=receipt)

    def _delete_branch(self, request: SimulatedRequest, branch: str) -> WriteOutcome:
        if branch in self.branch_heads:
            record_effect(self.wire, request, self.branch_heads[branch], "")
            self._heads.record_state({name: head for name, head in self.branch_heads.items() if name != branch})
            self.pulls.on_branch_moved(branch, None)
        return Landed(receipt=Receipt(resource_id=branch, data={"status": "deleted"}))


class FakePageCache:
    """A fake `PageCache` port. Purged URLs serve the current page."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def purge(self, addresses: tuple[str, ...]) -> Prepared:
        def take_effect(request: SimulatedRequest) -> WriteOutcome:
            record_effect(self.wire, request, "", "purged")
            return Landed(receipt=Receipt(resource_id=addresses[0], data={"addresses": len(addresses)}))

        return self.wire.request("purge", addresses[0], {"files": list(addresses)}, take_effect)

    async def observe(self, addresses: tuple[str, ...], purged: Receipt) -> LookupResult:
        return await self.wire.read(lambda at_s: Present(receipt=purged))


class FakeWebhookReceiver:
    """A fake `Webhook` port. It has no lookup."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self.wire = wire

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    def send(self, event: WebhookEvent) -> Prepared:
        def take_effect(request: SimulatedRequest) -> WriteOutcome:
            record_effect(self.wire, request, "", "accepted")
            return Landed(receipt=Receipt(resource_id=event.event_id))

        return self.wire.request("send", event.event_id, asdict(event), take_effect)


@dataclass(frozen=True, slots=True, kw_only=True)
class SecondarySystems:
    """A schedule's fake repository, cache and webhook receiver."""

    branches: FakeRepository
    copies: FakePageCache
    receiver: FakeWebhookReceiver

    @property
    def wires(self) -> tuple[SimulatedNetwork, ...]:
        """The connections to these systems."""
        return self.branches.wire, self.copies.wire, self.receiver.wire


def _branch_receipt(version: ContentVersion) -> Receipt:
    commit = hashlib.sha256(canonical(asdict(version)).encode()).hexdigest()[:40]
    data = {"commit_sha": commit, "branch": version.branch, "artifact_hash": version.artifact_hash}
    return Receipt(
        resource_id=version.branch, version=commit, reference=f"https://git.example/{version.branch}", data=data
    )
