"""Finds, for each value that an update sends, the field of the object that it replaces."""

import base64
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final

from adapters.upstream.responses import parse_json
from execution.core.calls.readings import REPLACEMENT_CHARACTER
from server.intents.declared.expressions import BadValue, evaluate
from server.intents.declared.fields.references import ID_KEYS, identity_of, is_empty, plain_name, snake_case, values_at
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.call import BODY, PairedCall, is_listed, is_version
from server.intents.pairs.nouns import singular
from server.intents.pairs.reports import CONTENT_NAMES, Report, read_report

FIELD_GROUPS: Final = ("fields", "attributes", "properties")
"""Members that only group an object's fields. A write sets those that it names, and leaves the others."""
_DEPTH_MAX: Final = 4
_PASSAGE_CHARS_MIN: Final = 4
_WRAPPED_FIELDS_MIN: Final = 4
"""Another object, such as an author, can share an ID, a name and a description with this one."""
_CHOICE: Final = re.compile(r"[a-z]+(_[a-z]+)*")
_WRAPPERS: Final = re.compile(
    r"(.*_)?(fields|attributes|properties|data|body|input|params|payload|patch|updates?|changes|values|request|args)"
    r"(_json)?"
)


@dataclass
class Match:
    """`unread` has the values for which the object has no field. `is_part`: they only seemed to have one."""

    fields: list[WrittenField] = field(default_factory=list)
    unread: dict[FieldPath, Any] = field(default_factory=dict)
    is_part: bool = False


def match_fields(call: PairedCall, item: Any) -> Match:
    """Match the arguments of an update with an object, a list or a bare value."""
    if call.pair.part:
        return Match(unread={(name,): value for name, value in call.given.items() if call.is_stored((name,))})
    matcher = _Matcher(call, item)
    matcher.visit_members((), call.given)
    report = read_report(call, item)
    # If the write sends such a header too, it is part of the stored text.
    if report and not any(read_report(call, each) for each in call.given.values()):
        matcher.match_report(report)
    else:
        matcher.match_bare_value()
    if _changes_only_a_part(call, matcher.found):
        sent = {each.path: each.given for each in matcher.found.fields}
        return Match(unread=matcher.found.unread | sent, is_part=True)
    if matcher.found.fields:
        matcher.add_omitted()
    return matcher.found


def _changes_only_a_part(call: PairedCall, match: Match) -> bool:
    """Whether another argument says where the content goes, so that it does not replace the field of its name.

    Such an argument is a passage of the present text, or a required choice such as `operation = "append"`.
    """
    if call.terms.is_part is not None:  # the passage may be gone after the write
        return call.terms.is_part
    if call.terms.is_former or call.pair.fields:
        return False
    texts = [each.stored for each in match.fields if isinstance(each.stored, str) and _is_document(each)]
    if not texts:
        return False
    for path, value in match.unread.items():
        if not isinstance(value, str) or call.is_condition(path, value):
            continue
        is_choice = call.is_required(path) and (call.schema[path].choices or _CHOICE.fullmatch(value))
        is_passage = len(value) >= _PASSAGE_CHARS_MIN and any(value in text for text in texts)
        if is_choice or is_passage:
            return True
    return False


def _is_document(written: WrittenField) -> bool:
    return "\n" in written.stored or written.label in CONTENT_NAMES


def _unwrapped(stored: Any, sent: Any) -> Any:
    """Return 5 for `{"value": 5, "name": "Story points"}`, if the write sends a bare value."""
    if not isinstance(stored, dict) or isinstance(parse_json(sent) if isinstance(sent, str) else sent, dict):
        return stored
    if "value" in stored and (not values_at(stored, ID_KEYS) or type(stored["value"]) is type(sent)):
        return stored["value"]
    members = list(stored.values())
    if len(members) == 1 and identity_of(stored) is None and type(members[0]) is type(sent):
        return members[0]
    return stored


class _Matcher:
    def __init__(self, call: PairedCall, item: Any) -> None:
        self.found = Match()
        self._call = call
        self._item = item

    def visit_members(self, parent: FieldPath, members: Mapping[str, Any]) -> None:
        for name in sorted(members):
            if self._call.is_stored(path := (*parent, name)):
                self._visit(path, members[name])

    def _visit(self, path: FieldPath, value: Any) -> None:
        if source := self._call.pair.fields.get(".".join(path)):
            self._add_declared(path, value, source)
            return
        inner = parse_json(value) if isinstance(value, str) else value
        can_open = isinstance(inner, dict) and len(path) < _DEPTH_MAX
        is_group = path[-1] in FIELD_GROUPS or (path == (BODY,) and bool(self._call.method))
        if can_open and (is_group or self._wraps_whole_body(path, inner)):
            self.visit_members(path, inner)
        elif path[-1] == "content" and self._is_encoded_file() and not _is_encoded_text(value):
            self._add_plain_content(path, value)
        elif self._may_be_stored_elsewhere(path):
            self.found.unread[path] = value
        elif not self._call.is_condition(path, value) and (located := self._locate(path)):
            self._add(path, value, *located)
        elif can_open and isinstance(self._item, dict) and self._is_wrapper(path):
            self.visit_members(path, inner)
        else:
            self.found.unread[path] = value

    def _wraps_whole_body(self, path: FieldPath, members: Mapping[str, Any]) -> bool:
        """Whether a member of a request's body holds the object's own fields, as in `{"post": {"title": …}}`.

        It does if it is named after the URL, if the body can have nothing else, or if it lists mostly such fields.
        """
        call = self._call
        if not call.method or path[:-1] != (BODY,) or call.terms.has_former_matching:
            return False
        names = {*members, *(each[-1] for each in call.schema if each[:-1] == path)}
        located = self._locate(path)
        if located is not None and (isinstance(located[2], dict) or located[0] not in names):
            return False  # it is a field itself, unless it is like `{"note": {"note": "…"}}`
        found = [name for name in names if self._locate((*path, name))]
        if not found:
            return False
        is_only_member = [each for each in call.schema if each[:-1] == (BODY,)] == [path]
        has_own_fields = len(found) >= _WRAPPED_FIELDS_MIN and len(found) * 2 > len(names)
        return is_only_member or has_own_fields or plain_name(path[-1]) == self._noun_in_url()

    def _noun_in_url(self) -> str:
        """Return `post` for `/posts/${args.id}.json`."""
        segments = (self._call.tool.declaration.steps[0].request or "").split("/")[1:]
        words = [each.partition(".")[0] for each in segments if each and "${" not in each]
        return plain_name(singular(words[-1])) if words else ""

    def _may_be_stored_elsewhere(self, path: FieldPath) -> bool:
        """Whether the field is null beside a record that is named after it, so that the null may not be its value.

        {"run_limit": null, "shared_run_limit": {"id": 7, "limit": 20}}
        """
        located = self._locate(path)
        if located is None or self._call.terms.is_former:
            return False
        name, _, stored = located
        if stored is not None:
            return False
        words = snake_case(name)
        last_word = words.rpartition("_")[2]
        records = (value for other, value in self._item.items() if snake_case(other).endswith(f"_{words}"))
        return any(values_at(record, [last_word]) for record in records)

    def _is_encoded_file(self) -> bool:
        """A tool often takes a file's text, while its read passes on the API's Base64."""
        return not self._call.method and isinstance(self._item, dict) and self._item.get("encoding") == "base64"

    def _add_plain_content(self, path: FieldPath, value: Any) -> None:
        """A value that is empty, or may be a binary file in Base64, does not show which form the tool takes."""
        stored = _decoded(self._item.get("content"))
        if stored is None or _decoded(value) is not None:
            self.found.unread[path] = value
        else:
            self._add(path, value, "content", ("content", "encoding"), stored)

    def _is_wrapper(self, path: FieldPath) -> bool:
        """The `name` inside `author` is not the object's name, but the one inside `changes` is."""
        pair = self._call.pair
        is_mapped = any(name.startswith(f"{'.'.join(path)}.") for name in pair.fields)
        is_noun = plain_name(path[-1]) == plain_name(pair.noun)
        is_only_argument = list(self._call.given) == list(path)
        return is_only_argument or is_mapped or is_noun or _WRAPPERS.fullmatch(snake_case(path[-1])) is not None

    def _add_declared(self, path: FieldPath, value: Any, source: str) -> None:
        root = re.fullmatch(r"(\w+)(\.\w+|\[\d*\])*", source)
        if root is None or (isinstance(self._item, dict) and root[1] in self._item):
            with suppress(BadValue):
                self._add(path, value, path[-1], (root[1],) if root else (), evaluate(source, self._item))
                return
        self.found.unread[path] = value

    def _locate(self, path: FieldPath) -> tuple[str, tuple[str, ...], Any] | None:
        """Return the field's name, the member of the object that holds it, and its value."""
        if not isinstance(self._item, dict):
            return None
        groups = [name for name in FIELD_GROUPS if isinstance(self._item.get(name), dict)]
        places = [name for name in groups if name in path] or ["", *groups]
        for spelling in field_spellings(path[-1], self._call.pair.noun):
            for place in places:
                members = self._item[place] if place else self._item
                names = [name for name in members if plain_name(name) == spelling]
                if names:
                    name = path[-1] if path[-1] in names else min(names)
                    return name, (place or name,), members[name]
        return None

    def _add(
        self, path: FieldPath, value: Any, label: str, sources: tuple[str, ...], stored: Any, *, omitted: bool = False
    ) -> None:
        call = self._call
        is_taken = any(each.label == label for each in self.found.fields)
        if is_taken and omitted:
            return
        if not call.terms.is_former and not omitted:
            stored = _unwrapped(stored, value)
        written = WrittenField(
            path=path,
            label=f"{label} ({'.'.join(path)})" if is_taken else label,
            sources=sources,
            given=value,
            stored=stored,
            is_omitted=omitted,
            takes_numbers="integer" in (call.types_at((*path, "[items]")) or call.types_at(path)),
            is_declared_converted=is_listed(path, call.pair.converted),
            has_former_rules=call.terms.has_former_matching,
        )
        self.found.fields.append(written)

    def match_report(self, report: Report) -> None:
        values = {"title": report.title, **report.values}
        for path in list(self.found.unread):
            if names := [name for name in field_spellings(path[-1], self._call.pair.noun) if name in values]:
                self._add(path, self.found.unread.pop(path), path[-1], (), values[names[0]])
                self.found.fields[-1] = replace(self.found.fields[-1], is_from_report=True)

    def match_bare_value(self) -> None:
        """A list stands for the write's only list, and a text for its only content."""
        unread = self.found.unread
        if self.found.fields or isinstance(self._item, dict):
            return
        if isinstance(self._item, list):
            paths = [path for path, value in unread.items() if isinstance(value, list)]
        else:
            paths = [path for path in unread if path[-1] in CONTENT_NAMES and self._call.is_required(path)]
        if len(paths) == 1 and self._may_be_whole_value(paths[0]):
            self._add(paths[0], unread.pop(paths[0]), paths[0][-1], (), self._item)

    def _may_be_whole_value(self, path: FieldPath) -> bool:
        """If the tool could have been given another list instead, the read may show that one."""
        call = self._call
        noun_words = [word.removesuffix("s") for word in call.pair.noun.lower().split()]
        if call.is_required(path) or plain_name(path[-1]).removesuffix("s") in noun_words:
            return True
        siblings = [other for other in call.schema if other and other[:-1] == path[:-1] and other != path]
        has_other_list = any(call.types_at(each) - {"null"} == {"array"} for each in filter(call.is_stored, siblings))
        return not (call.is_map_key(path) or has_other_list)

    def add_omitted(self) -> None:
        """A PUT can reset the fields that it omits, and a tool can fill them with its defaults."""
        call = self._call
        paths: list[FieldPath] = [(name,) for name, value in call.defaults.items() if not is_empty(value)]
        if call.method:
            paths = list(self._replaced_by_put()) if call.method == "PUT" else []
        sent = [*self.found.unread, *(each.path for each in self.found.fields)]
        for path in sorted(paths):
            is_sent = any(each[: len(path)] == path for each in sent)
            if is_sent or not call.is_stored(path) or (located := self._locate(path)) is None:
                continue
            name, _, stored = located
            # In a free-form record, a number that is named like a counter is somebody's data.
            is_own_number = path not in call.schema and type(stored) in (int, float)
            is_steady = steady({name: str(stored) if is_own_number else stored})
            if name != "id" and is_steady and not is_version(name, stored):
                self._add(path, None, *located, omitted=True)

    def _replaced_by_put(self) -> Iterator[FieldPath]:
        """Yield what the body could have had next to the fields that it has, also inside a wrapper such as `data`."""
        parents = {each.path[:-1] for each in self.found.fields if each.path[:-1][:1] == (BODY,)}
        for parent in parents | {(BODY,)}:
            listed = [path for path in self._call.schema if path[:-1] == parent]
            yield from listed
            if parent in parents and isinstance(self._item, dict) and (not listed or self._takes_any_field(parent)):
                group = self._item.get(parent[-1]) if parent[-1] in FIELD_GROUPS else None
                for name in group if isinstance(group, dict) else self._item:
                    is_beside_wrapper = len(parent) > 1 and (*parent[:-1], name) in self._call.schema
                    if not is_beside_wrapper:
                        yield (*parent, name)

    def _takes_any_field(self, path: FieldPath) -> bool:
        schema = self._call.tool.input_schema.document
        with suppress(KeyError, TypeError):
            for name in path:
                schema = schema["properties"][name]
            return schema["additionalProperties"] is not False
        return False


def _decoded(value: Any) -> str | None:
    with suppress(AttributeError, ValueError):
        return base64.b64decode(value.replace("\n", ""), validate=True).decode(errors="replace")
    return None


def _is_encoded_text(value: Any) -> bool:
    text = _decoded(value) or ""
    return bool(text) and REPLACEMENT_CHARACTER not in text


def field_spellings(argument: str, noun: str) -> Iterator[str]:
    """Yield the plain names that a read may use for an argument, the closest first."""
    name = snake_case(argument)
    yield plain_name(name)
    name = re.sub(rf"^(new|is|{snake_case(noun)})_", "", name)
    yield plain_name(name)
    yield plain_name(re.sub(r"_(id|number|name|key|slug|login|username)(s?)$", r"\2", name))
    yield plain_name(f"is_{name}")
    yield plain_name(f"{name[:-1]}_ids" if name.endswith("s") else f"{name}_id")
