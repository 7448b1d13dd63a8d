"""The categories and tags of a fake WordPress site. Like WordPress, it keeps one tag per name."""

from execution.articles.ports.terms import TermMatch, tag_receipt
from execution.core.outcomes import CannotTell, Landed, WriteOutcome
from execution.core.request import Prepared
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.network import RecordedEffect, SimulatedNetwork, SimulatedRequest

CATEGORIES = ("Uncategorized",)


class FakeTerms:
    """Implements the `SiteTerms` port. A term's ID is its position, counted from 1."""

    def __init__(self, wire: SimulatedNetwork) -> None:
        self._wire = wire
        self._tags: StateHistory[tuple[str, ...]] = StateHistory(wire.loop, ())

    async def find(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        def result_at(at_s: float) -> tuple[TermMatch, ...]:
            known = self._tags.at(at_s) if taxonomy == "tags" else CATEGORIES
            ids = {name: number for number, name in enumerate(known, start=1)}
            return tuple(TermMatch(name=name, term_id=ids.get(name)) for name in names)

        return await self._wire.read(result_at) if names else ()

    def create_tag(self, name: str) -> Prepared:
        return self._wire.request(
            "create_tag", name, {"name": name}, lambda request: self._apply_tag_creation(request, name)
        )

    def _apply_tag_creation(self, request: SimulatedRequest, name: str) -> WriteOutcome:
        if name not in self._tags.now:
            self._tags.record_state((*self._tags.now, name))
            effect = RecordedEffect(
                at_s=self._wire.loop.time(),
                system="wordpress",
                operation="create_tag",
                key=name,
                digest=request.request_digest,
                request=request.number,
                by="remit",
            )
            self._wire.log.effects.append(effect)
        return Landed(receipt=tag_receipt(self._tags.now.index(name) + 1))
