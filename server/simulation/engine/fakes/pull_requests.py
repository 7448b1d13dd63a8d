"""A fake of GitHub pull requests (`adapters.github.pull_requests`).

A branch has at most one open pull request. A second one is refused, and only a lookup shows who opened the first.
Deleting a branch closes its pull request.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace

from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Refused,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.ports import PullRequest
from server.simulation.engine.fakes.database_mail import record_effect, record_manual_change
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.network import SimulatedNetwork, SimulatedRequest


@dataclass(frozen=True, slots=True, kw_only=True)
class FakePullRequest:
    """A pull request. state: open, closed or merged."""

    number: str
    branch: str
    commit: str
    marker: str
    state: str = "open"

    def receipt(self) -> Receipt:
        page = f"https://git.example/pull/{self.number}"
        return Receipt(resource_id=self.number, version=self.commit, reference=page, data={"state": self.state})


class FakePullRequests:
    """The pull request part of the fake `Repository`. `heads` gives each branch's head."""

    def __init__(self, wire: SimulatedNetwork, heads: StateHistory[Mapping[str, str]]) -> None:
        self._wire = wire
        self._heads = heads
        self._past: StateHistory[Mapping[str, FakePullRequest]] = StateHistory(wire.loop, {})

    @property
    def all(self) -> Mapping[str, FakePullRequest]:
        """All pull requests by number."""
        return self._past.now

    def open(self, request: PullRequest) -> Prepared:
        fields = asdict(request)
        return self._wire.request(
            "open_pull", request.branch, fields, lambda sent: self._open_pull_request(sent, request)
        )

    async def observe(self, request: PullRequest) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            from_there = [pull for pull in self._past.at(at_s).values() if pull.branch == request.branch]
            ours = [pull for pull in from_there if pull.marker == request.marker]
            standing = [pull for pull in ours if pull.state != "closed"]
            if standing:
                first = standing[0]
                if first.commit != request.commit:
                    return Foreign(code="pushed_to", receipt=first.receipt())
                unedited = tuple(pull.receipt() for pull in standing if pull.state == "open")
                return Present(receipt=first.receipt(), rows=len(standing), unedited=unedited)
            if ours:
                return Foreign(code="closed", receipt=ours[0].receipt())
            others = [pull for pull in from_there if pull.state == "open"]
            return Foreign(code="not_ours", receipt=others[0].receipt()) if others else Absent()

        return await self._wire.read(result_at)

    def close(self, number: str) -> Prepared:
        return self._wire.request(
            "close_pull", f"pull/{number}", {"number": number}, lambda sent: self._close_pull_request(sent, number)
        )

    async def observe_closed(self, number: str, commit: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            pull = self._past.at(at_s).get(number)
            if pull is None:
                return CannotTell(code="http_404")
            if pull.state == "merged":
                return Foreign(code="merged", receipt=pull.receipt())
            if pull.state == "closed":
                return Present(receipt=pull.receipt())
            return Absent(receipt=pull.receipt()) if pull.commit == commit else Foreign(code="pushed_to")

        return await self._wire.read(result_at)

    def on_branch_moved(self, branch: str, head: str | None) -> None:
        """Handle a branch that moved or was deleted."""
        for pull in self.all.values():
            if _is_open_for_branch(pull, branch):
                self._save_pull_request(replace(pull, state="closed") if head is None else replace(pull, commit=head))

    def close_manually(self, number: str, state: str) -> None:
        """Simulate a manual merge or close."""
        pull = self.all[number]
        if pull.state == "open":
            self._save_pull_request(replace(pull, state=state))
            record_manual_change(self._wire, state, f"pull/{number}")

    def _open_pull_request(self, sent: SimulatedRequest, request: PullRequest) -> WriteOutcome:
        head = self._heads.now.get(request.branch)
        if head is None:
            return Refused(failure=FailureClass.TRANSIENT, code="not_yet_visible")
        if any(_is_open_for_branch(pull, request.branch) for pull in self.all.values()):
            return Lost(code="already_exists")
        made = FakePullRequest(number=str(len(self.all) + 1), branch=request.branch, commit=head, marker=request.marker)
        self._save_pull_request(made)
        record_effect(self._wire, sent, "", made.number)
        return Landed(receipt=made.receipt())

    def _close_pull_request(self, sent: SimulatedRequest, number: str) -> WriteOutcome:
        pull = self.all[number]
        if pull.state == "open":
            pull = replace(pull, state="closed")
            self._save_pull_request(pull)
            record_effect(self._wire, sent, "open", "closed")
        return Landed(receipt=pull.receipt())

    def _save_pull_request(self, pull: FakePullRequest) -> None:
        self._past.record_state({**self.all, pull.number: pull})


def _is_open_for_branch(pull: FakePullRequest, branch: str) -> bool:
    return pull.state == "open" and pull.branch == branch
