"""The columns of a query or of one of its sources, as far as they are known without the other tables' definitions."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from adapters.database.stale_reads.views import View


@dataclass(eq=False)
class Scan:
    """One use of a table in a query.

    Attributes:
        table: The name of the table, without its schema. Empty for a source that cannot be traced.
        is_target: It is the table that the write changes.
        sides: The parts of the query around it that can be missing from a row, such as the right side of a LEFT JOIN.
        lookup: If only equalities decide whether it has a row, their columns.
        named: The columns that it must have, because the query names them with its alias.
    """

    table: str = ""
    is_target: bool = False
    sides: set[int] = field(default_factory=set)
    lookup: frozenset[str] = frozenset()
    named: set[str] = field(default_factory=set)


class Term(NamedTuple):
    """A column of a scan, and how an expression shows it."""

    scan: Scan
    column: str
    view: View = View()


@dataclass(frozen=True)
class Output:
    """An entry of a select list, or what a star takes from one source.

    Attributes:
        terms: The columns that it certainly has, by name. None is one that cannot be traced.
        others: If it may have any other column, the scan to which that belongs.
        merged: The names that it has given up to the common column of a join with USING.
        is_single: It is exactly one column, so its position in the result can be counted.
    """

    terms: Mapping[str, Term | None] = field(default_factory=dict)
    others: Scan | None = None
    merged: frozenset[str] = frozenset()
    is_single: bool = False

    def has(self, name: str) -> bool:
        is_named = self.others is not None and name in self.others.named
        return (name in self.terms or is_named) and name not in self.merged

    def may_have(self, name: str) -> bool:
        return name not in self.merged and (name in self.terms or self.others is not None)

    def term(self, name: str) -> Term | None:
        return self.terms[name] if name in self.terms or self.others is None else Term(self.others, name)

    @property
    def only_term(self) -> Term | None:
        return next(iter(self.terms.values()), None)


def unknown_columns() -> list[Output]:
    """Return the columns of a source that cannot be traced."""
    return [Output(others=Scan())]


def without(outputs: Sequence[Output], names: Collection[str]) -> list[Output]:
    """Return the columns of a join's side, which USING has merged these names out of."""
    return [replace(each, merged=each.merged | set(names)) for each in outputs]


def term_named(outputs: Sequence[Output], name: str) -> Term | None:
    """The database has accepted the name, so it is not ambiguous, and a source that certainly has it is the one."""
    candidates = [each for each in outputs if each.has(name)] or [each for each in outputs if each.may_have(name)]
    return candidates[0].term(name) if len(candidates) == 1 else None


def terms_by_position(outputs: Sequence[Output], labels: Sequence[str]) -> dict[int, Term]:
    """Match a select list with a result. Entries are counted from both ends, and what stars give is found by name."""
    stars = [index for index, each in enumerate(outputs) if not each.is_single]
    extra = len(labels) - len(outputs)
    if not stars and extra:
        return {}
    first = stars[0] if stars else len(outputs)
    last = stars[-1] if stars else len(outputs)
    if last + extra + 1 < first:
        return {}
    terms = {index: each.only_term for index, each in enumerate(outputs[:first])}
    terms |= {index + extra: outputs[index].only_term for index in range(last + 1, len(outputs))}
    positions: dict[str, list[int]] = {}
    for position in range(first, last + extra + 1) if stars else ():
        positions.setdefault(labels[position], []).append(position)
    for name, found in positions.items():
        terms |= _terms_of_name(outputs[first : last + 1], name, found)
    return {position: term for position, term in terms.items() if term is not None}


def _terms_of_name(outputs: Sequence[Output], name: str, positions: Sequence[int]) -> dict[int, Term | None]:
    possible = [each for each in outputs if each.may_have(name)]
    certain = [each for each in possible if each.has(name)]
    for owners in (certain, possible):
        if len(owners) == len(positions):
            return {position: owner.term(name) for position, owner in zip(positions, owners, strict=True)}
    ends = (0, -1) if possible else ()
    return {positions[end]: possible[end].term(name) for end in ends if possible[end].has(name)}
