"""Pairs an HTTP request with the GET on its own path, with the list above it, or with the nearest object above it."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from server.intents.declared.expressions import split_template, template_references
from server.intents.pairs.nouns import singular
from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.by_list import find_keys, widest_values
from server.setup.wrapping.pairing.pair import Pair
from server.setup.wrapping.pairing.words import (
    ADDS,
    GETS,
    KEYS,
    LEAVES_OBJECT,
    OPAQUE_KEYS,
    UPDATES,
    noun_text,
    phrase_of,
    singulars,
    word_set,
    words_of,
)

NOT_OFFERED: Final = "not_offered"
"""Marks the table of a read that only pairs may use."""
_PREPOSITIONS: Final = word_set("for from in of on to with")


@dataclass(frozen=True)
class Route:
    """A tool that makes a request. In its `segments`, `{}` stands for each of the arguments `in_path`."""

    name: str
    method: str
    segments: tuple[str, ...]
    in_path: list[Argument]
    others: dict[str, Argument]
    table: Table

    @property
    def names_item(self) -> bool:
        return "{}" in self.segments[-1]

    @property
    def is_collection(self) -> bool:
        return not self.names_item and singular(self.segments[-1]) != self.segments[-1]

    @property
    def summary(self) -> str:
        return str(self.table.get("description", "")).partition("\n")[0]

    @property
    def verbs(self) -> set[str]:
        return {phrase_of(self.name).verb, *singulars(words_of(self.table.get("description", ""))[:1])}

    @property
    def noun(self) -> str:
        """`/issues/comments/{id}` is an issue comment, and `/issues/{id}/labels` are labels."""
        *_, above, last = ["", "", *"/".join(self.segments).rstrip("/{}").split("/")]
        is_collection = singular(above) != above
        words = words_of(f"{singular(above)} {last}" if is_collection else last)
        return noun_text(singulars(words) if self.names_item else words)


def routes_of(tables: Mapping[str, Table]) -> Iterator[Route]:
    """Leave out the requests whose path is not made of plain arguments."""
    for name, table in tables.items():
        method, _, path = str(table.get("request", "")).partition(" ")
        if not path or "?" in path:
            continue
        others = {each.path[0]: each for each in arguments_of(table)}
        try:
            shape = "".join(part if isinstance(part, str) else "{}" for part in split_template(path))
            in_path = [others.pop(argument) for root, argument in template_references(path) if root == "args"]
        except KeyError, ValueError:
            continue
        if len(in_path) == shape.count("{}"):
            yield Route(name, method, tuple(shape.strip("/").split("/")), in_path, others, table)


def pair_by_path(write: Route, reads: list[Route]) -> Pair | None:
    """Return the pair with the longest path that shows what is written, or else with the longest that fits."""
    if write.method in ("GET", "HEAD"):
        return None
    above = [read for read in reads if read.method == "GET" and write.segments[: len(read.segments)] == read.segments]
    above.sort(key=lambda read: (_shows_as_field(write, read), len(read.segments)), reverse=True)
    pairs = [pair for read in above if (pair := _pair(write, read))]
    return next((pair for pair in pairs if pair.action != "parent" or pair.condition), next(iter(pairs), None))


def _pair(write: Route, read: Route) -> Pair | None:
    arguments = _read_arguments(write, read)
    if arguments is None or read.table.get("system") != write.table.get("system"):
        return None
    options = [".".join(each.path) for each in arguments_of(write.table, "body") if each.is_option]
    known = _preconditions(write, read)
    parent = Pair(
        read=read.name,
        action="parent",
        noun=read.noun,
        arguments=arguments,
        ignore=options,
        condition=known.get("condition", {}),
        guard=known.get("guard", {}),
    )
    if _shows_as_field(write, read) and _sets_fields(write):
        return replace(parent, action="update")
    if "check" in read.verbs:  # it responds with only a status
        return None
    if read.segments == write.segments:
        return _with_own_path(write, read, parent)
    if parent.condition:  # the API itself says which change of the object matters
        return parent
    if read.segments == write.segments[:-1] and (pair := _with_path_above(write, read, parent)):
        return pair
    if read.segments == write.segments[:-2] and (pair := _with_list_in_owner(write, read, parent)):
        return pair
    # Only naming a parent is no reason to make a request that the operator left out.
    return parent if _has_opaque_id(read) and NOT_OFFERED not in read.table else None


def _preconditions(write: Route, read: Route) -> Table:
    known = write.table.get("preconditions")
    upstream = read.table.get("upstream")
    if isinstance(known, dict) and isinstance(upstream, dict) and known.get("read") == upstream.get("name"):
        return known
    return {}


def _with_own_path(write: Route, read: Route, parent: Pair) -> Pair | None:
    if write.method == "DELETE" and write.names_item and not _removes_link(write):
        return replace(parent, action="delete")
    # With a query or a body, a DELETE of a collection may remove only some of what the GET lists.
    if write.method == "DELETE" and not write.names_item and "query" not in write.table and "body" not in write.others:
        return replace(parent, action="delete")
    if _sets_fields(write):
        return replace(parent, action="update")
    if not ADDS.isdisjoint(write.verbs):  # the object does not exist yet
        return None
    return parent if _has_opaque_id(read) else None


def _with_path_above(write: Route, read: Route, parent: Pair) -> Pair | None:
    if write.segments[-1] == "{}" and read.is_collection:
        return _with_list(write, read, parent)
    if read.names_item and not write.names_item and _acts_on(write, read):
        return replace(parent, action="update", part=True)
    return None


def _with_list(write: Route, read: Route, parent: Pair) -> Pair | None:
    widest = {wanted.path[0]: value for wanted, value in widest_values(read.others.values())}
    listed = replace(parent, arguments={**parent.arguments, **widest})
    key = write.in_path[-1]
    # A `{username}` does not say which field has it, and "Disable a repository" only takes it off the list.
    has_field = key.words[-1] in KEYS
    if write.method == "DELETE" and not (has_field and "delete" in write.verbs and not _removes_link(write)):
        return replace(listed, action="update", part=True)
    member = replace(listed, noun=write.noun, find=find_keys(key))
    if write.method == "DELETE":
        return replace(member, action="delete")
    if has_field and _sets_fields(write) and ADDS.isdisjoint(write.verbs):
        return replace(member, action="update")
    return None


def _with_list_in_owner(write: Route, read: Route, parent: Pair) -> Pair | None:
    """A rule that has no GET is found among the rules of its ruleset. An API may leave that list out if it is empty."""
    listed_at = write.table.get("listed_by_owner")
    if not isinstance(listed_at, str) or write.segments[-1] != "{}":
        return None
    owner = listed_at.rpartition(".")[0]
    pair = _with_list(write, read, replace(parent, item=f"{owner} && ({listed_at} || `[]`)"))
    return pair if pair and pair.find else None


def _acts_on(write: Route, read: Route) -> bool:
    """Whether its summary is like "Pause a job" or "Update job labels", and not like "Enable alerts for a job"."""
    summary = singulars(words_of(write.summary))
    first_word = singulars(words_of(write.segments[-1]))[:1]
    if not (LEAVES_OBJECT | GETS | ADDS).isdisjoint([*write.verbs, *first_word]) or _PREPOSITIONS.intersection(summary):
        return False
    noun = singulars(words_of(read.noun))[-1]
    if noun in summary and not UPDATES.isdisjoint(summary[:1]):
        return True
    return summary[-1:] == (noun,) and not write.is_collection


def _has_opaque_id(read: Route) -> bool:
    """A name or a path already tells the approver which object it is."""
    if not read.names_item:
        return False
    key = read.in_path[-1]
    return key.words[-1] in OPAQUE_KEYS or key.kind == "number"


def _shows_as_field(write: Route, read: Route) -> bool:
    """An issue shows its labels as their own GET does, and also has a name."""
    return write.table.get("shown_by_parent") is True and read.segments == write.segments[:-1]


def _removes_link(write: Route) -> bool:
    """`DELETE /teams/1/repos/shop` leaves the repository that the GET returns."""
    summary = write.table.get("description", "")
    return bool(re.match(r"(?i)un(assign|block|follow|link|star|subscribe|watch)|removes? .* from ", summary))


def _sets_fields(write: Route) -> bool:
    if write.method == "DELETE" or not write.others:
        return False
    if write.method == "POST":
        return write.names_item and not UPDATES.isdisjoint(write.verbs)
    return write.names_item or ("body" in write.others and ADDS.isdisjoint(write.verbs))


def _read_arguments(write: Route, read: Route) -> dict[str, Any] | None:
    """Return None if the read needs an argument that the write does not have."""
    sources = list(zip(read.in_path, write.in_path, strict=False))
    for name, wanted in read.others.items():
        narrows_response = wanted.words[0] in ("if", "fields", "select") or wanted.is_option
        if name in write.others and name != "body" and (wanted.is_required or not narrows_response):
            sources.append((wanted, write.others[name]))
        elif wanted.is_required:
            return None
    return {wanted.path[0]: source.template_for(wanted) for wanted, source in sources}
