"""Finds the reads that can be called with a write's arguments. Only the operator knows which one shows the write."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import takewhile
from typing import Any, Final

from server.intents.pairs.call import BODY
from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.by_list import is_plural
from server.setup.wrapping.pairing.by_name import is_getter
from server.setup.wrapping.pairing.by_path import Route, routes_of
from server.setup.wrapping.pairing.matches import constant_for, object_nouns, source_of
from server.setup.wrapping.pairing.selecting import (
    may_choose_objects,
    may_hide_object,
    narrows_list,
    withheld_from_list,
)
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import DELETES, OPAQUE_KEYS, Words, phrase_of, singulars, words_of

_OWNED_COLLECTIONS_MIN: Final = 3
"""With this many collections below it, a path is an owner, such as a repository. Its read does not show them."""


@dataclass(frozen=True)
class Fit:
    """A call of a read for a write. By the name of each argument, `values` has the write's Argument or a constant."""

    write: Signature
    read: Signature
    values: Mapping[str, Any]
    is_deletion: bool = False
    is_list: bool = False
    """The read is a list or a search, and not that of one object."""

    @property
    def lacked_selectors(self) -> list[Argument]:
        """The write's arguments that may choose other objects than the read shows."""
        unused = [each for each in self.write.arguments if each not in self.values.values()]
        return [each for each in unused if may_choose_objects(each, self.write, self.read, deletes=self.is_deletion)]

    @property
    def may_show_more(self) -> bool:
        """Whether the read is a list that the write's arguments do not narrow to its objects."""
        if not self.is_list or narrows_list(self.sources, self.write, self.read):
            return False
        return any(each not in self.values.values() for each in self.write.arguments)

    @property
    def omitted(self) -> list[Argument]:
        return [each for each in self.read.arguments if each.path[-1] not in self.values]

    @property
    def missing(self) -> list[str]:
        """The arguments without which the read cannot be called."""
        return [each.path[-1] for each in self.omitted if each.is_required and "default" not in each.schema]

    @property
    def sources(self) -> list[tuple[Argument, Argument]]:
        """Each argument of the read that comes from the write, with the write's."""
        given = [(wanted, self.values.get(wanted.path[-1])) for wanted in self.read.arguments]
        return [(wanted, source) for wanted, source in given if isinstance(source, Argument)]

    @property
    def address(self) -> list[Argument]:
        """The write's arguments that choose what the read returns."""
        return [source for wanted, source in self.sources if wanted.is_required or source.is_required]

    @property
    def suits_most_calls(self) -> bool:
        """Calls mostly give an optional ID, and often omit any other optional argument."""
        return all(source.is_required or source.words[-1] in OPAQUE_KEYS for source in self.address)

    def pair(self) -> dict[str, Any]:
        """Return the value of the write's key `pair`."""
        arguments: dict[str, Any] = {}
        for wanted in self.read.arguments:
            if (value := self.values.get(wanted.path[-1])) is None:
                continue
            owner = arguments.setdefault(wanted.path[0], {}) if len(wanted.path) > 1 else arguments
            owner[wanted.path[-1]] = value.template_for(wanted) if isinstance(value, Argument) else value
        return {"read": self.read.name, "action": "update", "raw": True, "arguments": arguments}


class Fitter:
    """Fits the tools of one file to each other, and parses each schema only once."""

    def __init__(self, tables: Mapping[str, Table]) -> None:
        self.tables = tables
        self.tools = {name: _signature(name, table) for name, table in tables.items()}
        self._routes = {route.name: route for route in routes_of(tables)}

    def fit(self, write: str, read: str) -> Fit:
        """Give the read each argument that the write has for it. Some may be missing."""
        reader = self.tools[read]
        writer = self.tools[write]
        values: dict[str, Any] = {}
        for wanted in reader.arguments:
            if value := constant_for(wanted) or _best_source(wanted, writer, reader):
                values[wanted.path[-1]] = value
        values |= self._shared_path_arguments(write, read)
        fit = Fit(writer, reader, values, is_deletion=self._deletes(write), is_list=self._returns_several(read))
        if fit.is_list:
            fit = replace(fit, values=self._body_members(fit) | values)
            withheld = withheld_from_list(writer, reader, fit.sources, self._scopes, deletes=fit.is_deletion)
        else:
            withheld = [wanted for wanted, _ in fit.sources if may_hide_object(wanted, reader, fit.sources)]
        names = [wanted.path[-1] for wanted in withheld]
        return replace(fit, values={name: value for name, value in fit.values.items() if name not in names})

    def _returns_several(self, read: str) -> bool:
        if read in self._routes:
            return not self._routes[read].names_item
        return is_plural(self.tools[read]) or self.tools[read].phrase.verb in ("list", "search")

    def _deletes(self, write: str) -> bool:
        if write in self._routes and self._routes[write].method == "DELETE":
            return True
        return self.tools[write].phrase.verb in DELETES

    def _body_members(self, fit: Fit) -> dict[str, Argument]:
        """A deletion stores nothing, so its body says what to delete."""
        if not fit.is_deletion:
            return {}
        members = {each.words: each for each in arguments_of(self.tables[fit.write.name], BODY)}
        return {wanted.path[-1]: members[wanted.words] for wanted in fit.read.arguments if wanted.words in members}

    @cached_property
    def _scopes(self) -> set[Words]:
        """The read of one object has nothing to filter, so its arguments say where objects are."""
        getters = [each for name, each in self.tools.items() if is_getter(each) and not self._returns_several(name)]
        return {argument.words for getter in getters for argument in getter.arguments}

    def offers(self, write: str) -> list[Fit]:
        """Return the reads to offer for a write, with the most specific first."""
        reads = [name for name, table in self.tables.items() if table["mode"] == "read"]
        fits = [self.fit(write, read) for read in reads if self._may_be_related(write, read)]
        complete = [fit for fit in fits if not fit.missing]
        if write in self._routes:
            complete = self._nearest_by_path(self._routes[write], complete)
        addressed = [fit for fit in complete if fit.address]
        reliable = [fit for fit in addressed if fit.suits_most_calls]
        # A read without arguments fits every write, so it must at least be about the same thing.
        offered = reliable or addressed or [fit for fit in complete if _shares_noun(fit)]
        return sorted(offered, key=lambda fit: (-len(fit.address), not is_getter(fit.read)))

    def incomplete_offers(self, write: str) -> list[Fit]:
        """Return the reads of the write's kind of object that need an argument from the operator."""
        if write in self._routes:
            return []
        noun = object_nouns(self.tools[write].phrase.subject)[-1:]
        reads = [name for name, table in self.tables.items() if table["mode"] == "read"]
        alike = [name for name in reads if object_nouns(self.tools[name].phrase.subject)[-1:] == noun]
        fits = [self.fit(write, name) for name in alike if self._may_be_related(write, name)]
        return sorted((fit for fit in fits if fit.missing), key=lambda fit: fit.is_list)

    def likely_read(self, write: str) -> str | None:
        """Return the first offer that has more in common with the write than the argument of an owner."""
        return next((fit.read.name for fit in self.offers(write) if self._has_same_object(fit)), None)

    def _has_same_object(self, fit: Fit) -> bool:
        if fit.write.name in self._routes and fit.read.name in self._routes:
            return _is_on_path(self._routes[fit.write.name], self._routes[fit.read.name])
        nouns = set(singulars(fit.read.phrase.subject))
        if not nouns.isdisjoint(singulars(fit.write.phrase.subject)[-1:]):
            return True
        owners = {word for each in fit.address if each.words[-1] in OPAQUE_KEYS for word in each.words[:-1]}
        if not is_getter(fit.read) or (owners and owners.isdisjoint(nouns)):  # such as `get_stats(server_id)`
            return False
        # Arguments that also lead to other kinds of objects name their owner.
        address = {wanted.path[-1] for wanted, _ in fit.sources}
        reads = [each for name, each in self.tools.items() if self.tables[name]["mode"] == "read"]
        neighbours = [read for read in reads if address <= {each.path[-1] for each in read.arguments}]
        return all(nouns.intersection(singulars(read.phrase.subject)) for read in neighbours)

    def _nearest_by_path(self, write: Route, fits: list[Fit]) -> list[Fit]:
        """Go up the write's path until there is a read at it or just below it, and stop at an owner."""
        paths = {name: route.segments for name, route in self._routes.items()}
        requests = [fit for fit in fits if fit.read.name in paths]
        for length in range(len(write.segments), -1, -1):
            path = write.segments[:length]
            is_owner = self._is_owner(path)
            if is_owner and path != write.segments:
                break
            if at_path := [fit for fit in requests if paths[fit.read.name] == path]:
                return at_path
            below = [fit for fit in requests if paths[fit.read.name][:-1] == path]
            if below and not is_owner:
                return below
        return [fit for fit in fits if fit.read.name not in paths]

    def _is_owner(self, path: tuple[str, ...]) -> bool:
        length = len(path)
        below = [route.segments[length:] for route in self._routes.values() if route.segments[:length] == path]
        collections = {rest[0] for rest in below if "{}" in rest[1:]}
        return len(collections) >= _OWNED_COLLECTIONS_MIN

    def _may_be_related(self, write: str, read: str) -> bool:
        """The `id` of `/users/{id}` is not that of `/teams/{id}`."""
        if self.tools[write].system != self.tools[read].system:
            return False
        if write not in self._routes or read not in self._routes:
            return True
        shared = self._shared_path_arguments(write, read)
        return len(shared) == len(self._routes[read].in_path)

    def _shared_path_arguments(self, write: str, read: str) -> dict[str, Argument]:
        """Where two paths start alike, their placeholders mean the same under any names."""
        if write not in self._routes or read not in self._routes:
            return {}
        writer = self._routes[write]
        reader = self._routes[read]
        count = _shared_path(writer, reader).count("{}")
        names = [each.path[-1] for each in reader.in_path[:count]]
        return dict(zip(names, writer.in_path, strict=False))


def fitting_reads(tables: Mapping[str, Table], write: str) -> list[str]:
    """Return the reads that `--pair` could give a write, with the most specific first."""
    return [fit.read.name for fit in Fitter(tables).offers(write)]


def _signature(name: str, table: Table) -> Signature:
    arguments = arguments_of(table)
    if len(arguments) == 1:  # some frameworks put all arguments into one object
        arguments = arguments_of(table, arguments[0].path[0]) or arguments
    summary = str(table.get("description", "")).partition("\n")[0]
    phrase = phrase_of(str(table.get("tool", name)))
    return Signature(name, phrase, arguments, table.get("system"), singulars(words_of(summary)))


def _best_source(wanted: Argument, write: Signature, read: Signature) -> Argument | None:
    """In `add_subtask(id, task_id?)`, the argument that every call has names the task that changes."""
    nouns = object_nouns(read.phrase.nouns)
    required = replace(write, arguments=[each for each in write.arguments if each.is_required])
    return source_of(wanted, required, nouns) or source_of(wanted, write, nouns)


def _shares_noun(fit: Fit) -> bool:
    about_write = {*singulars(fit.write.phrase.nouns), *fit.write.described}
    return not about_write.isdisjoint(object_nouns(fit.read.phrase.subject)[-1:])


def _is_on_path(write: Route, read: Route) -> bool:
    """Whether the read is at the write's path, or one segment above or below it."""
    return read.segments in (write.segments, write.segments[:-1]) or read.segments[:-1] == write.segments


def _shared_path(write: Route, read: Route) -> str:
    alike = takewhile(lambda both: both[0] == both[1], zip(write.segments, read.segments, strict=False))
    return "/".join(segment for segment, _ in alike)
