"""The categories and tags of a fake WordPress site. Like WordPress, it keeps one tag per name."""

from __future__ import annotations

from execution.core.outcomes import Answer, CannotTell, Landed
from execution.core.request import Prepared
from execution.ports.terms import TermMatch, tag_receipt
from execution.simulation.fakes.history import Past
from execution.simulation.network import Effect, Request, Wire

CATEGORIES = ("Uncategorized",)


class Taxonomies:
    """Implements the `Terms` port. A term's ID is its position, counted from 1."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._tags: Past[tuple[str, ...]] = Past(wire.loop, ())

    async def find(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        def look(at_s: float) -> tuple[TermMatch, ...]:
            known = self._tags.at(at_s) if taxonomy == "tags" else CATEGORIES
            ids = {name: number for number, name in enumerate(known, start=1)}
            return tuple(TermMatch(name=name, term_id=ids.get(name)) for name in names)

        return await self._wire.read(look) if names else ()

    def create_tag(self, name: str) -> Prepared:
        return self._wire.request("create_tag", name, {"name": name}, lambda request: self._create(request, name))

    def _create(self, request: Request, name: str) -> Answer:
        if name not in self._tags.now:
            self._tags.becomes((*self._tags.now, name))
            effect = Effect(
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
