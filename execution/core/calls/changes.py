"""The list of changes behind a preview: which objects a call creates, changes, moves or deletes."""

# `inspect.signature` evaluates annotations, and a public class here names a type that is imported only for mypy.
from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final

from execution.core.events import canonical

if TYPE_CHECKING:
    from execution.core.calls.wording import WordedChange

ChangeValue = str | Mapping[str, Any] | None
CONTEXT_ATTRIBUTES: Final = (
    "full_name",
    "context",
    "value_notes",
    "minor_fields",
    "opaque_fields",
    "headline",
    "plain_values",
    "identifiers",
)
"""The attributes of a `Change` that only approvers get. They are stored apart from the list, and never compared."""
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?(e[+-]?[0-9]+)?")


class DecimalText(str):
    """A number in a field of a `Change`, with all its digits, such as `DecimalText("19.90")`.

    People see it without quotes. In JSON for agents it is a string, so that no parser rounds it. Text that is not a
    number, such as `NaN`, keeps its quotes.
    """


def is_decimal(value: object) -> bool:
    """Whether a value is a `DecimalText` that can be shown without quotes."""
    return isinstance(value, DecimalText) and _NUMBER.fullmatch(value) is not None


def field_json(value: object) -> str:
    """Return a field's value as people see it. Only text has quotes, so `"5"` differs from `5`."""
    return str(value) if is_decimal(value) else json.dumps(value, ensure_ascii=False, sort_keys=True, default=str)


class ChangeAction(StrEnum):
    """What happens to an object. UNKNOWN stands for a call whose effect Remit cannot describe."""

    CREATE = "create"
    CHANGE = "change"
    MOVE = "move"
    DELETE = "delete"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Headline:
    """What an approver reads first about objects of one kind to which the same thing happens.

    Attributes:
        noun: What they are, such as the name of their table.
        count: How many they are, or 0 if only the list of changes can tell.
        name: The name of one object, or those of a few.
        flag: A few words on what stands out, such as `2 completed`.
        facts: Their state and their parents, each after a word that introduces it, such as `("in", "Riverside")`.
        fields: The name, the old and the new value of those fields that the diff shows less clearly.
        named_fields: The fields that `name` and `facts` have said.
        notes: Unchanged values against which the change can be judged, each after its name.
    """

    noun: str
    count: int = 0
    name: str = ""
    flag: str = ""
    facts: Sequence[Sequence[str]] = ()
    fields: Sequence[Sequence[str]] = ()
    named_fields: Sequence[str] = ()
    notes: Sequence[Sequence[str]] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """What a call does to one object, or to several of one kind that are not listed one by one.

    Attributes:
        kind: A singular noun, such as `file` or `row`. Agents are told it, so it must not contain content.
        name: The object's name, such as `notes/budget.md` or `customer 41`.
        action: What happens to the object.
        before: Its text or its fields now. None if it does not exist, or if the value is not shown.
        after: Its text or its fields afterwards.
        destination: Its name after a move.
        irreversible: A sentence that says why the change cannot be undone. Empty if nothing is known against it.
        caution: A few words on what is unusual about it, such as `removes 38 of 40 lines`.
        count: How many objects this entry stands for.
        key: Identifies the object if `name` also describes it, as `customer 41` does for `customer 41 (Ann Lee)`.
        verb: A regular verb in lower case that replaces the action's own, such as `end` for a session that is removed.
        whole: The values before and after, if `before` and `after` are only excerpts. They are never shown or stored.
            Remit tells from them whether much of a text is removed.
        full_name: A name that says more than `name`, such as `releases 19 (2.1.0) of packages 4 (httpx)`. Like the
            attributes after it, it is shown only to approvers, and may change without stopping the write.
        context: Values that the call does not change, as text, with those that best identify the object first, such
            as `{"organization": "Riverside", "due_on": "2027-01-22"}`.
        value_notes: What a field's new or deleted value stands for, such as `{"group_id": "Editors"}`.
        minor_fields: The fields that a page may fold, such as nulls and `updated_at`.
        opaque_fields: The fields that are never totalled or quoted above a list, such as references to other objects.
        headline: Remit's own connectors give it to one of the objects to which the same thing happens.
        plain_values: For exports, the old and the new value of each field that a row shows with a label.
        identifiers: The fields by which people know the object, such as `{"sku": "MUG-1"}`. History finds it by them.
    """

    kind: str
    name: str
    action: ChangeAction
    before: ChangeValue = None
    after: ChangeValue = None
    destination: str = ""
    irreversible: str = ""
    caution: str = ""
    count: int = 1
    key: str = ""
    verb: str = ""
    whole: tuple[ChangeValue, ChangeValue] | None = field(default=None, compare=False, repr=False)
    full_name: str = field(default="", compare=False, repr=False)
    context: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    value_notes: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    minor_fields: tuple[str, ...] = field(default=(), compare=False, repr=False)
    opaque_fields: tuple[str, ...] = field(default=(), compare=False, repr=False)
    headline: Headline | None = field(default=None, compare=False, repr=False)
    plain_values: Mapping[str, Sequence[Any]] = field(default_factory=dict, compare=False, repr=False)
    identifiers: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class ChangeList:
    """The changes of one call.

    Attributes:
        changes: The changes, in the order in which they are shown.
        is_complete: False if the call may have effects that are neither listed nor counted.
        notes: Sentences for the approver, such as `Two triggers also run.`
        target: The system that holds the objects. Remit fills it in from a connector's `target`.
        summary: Sentences that sum up all the changes, exceptions first. A status never has them.
        all_changes: Every change, one by one, if `changes` only counts some. Approvers can search and download them.
        all_count: How many of those are stored. Remit fills it in.
        unlisted: Short sentences on what the list omits. Agents are told them, so they must not contain content.
        reach: All the tables that unlisted effects can change, if they are known. A limit on tables must allow them.
        highlights: Sentences for approvers only, on how the objects differ, such as `organization: Riverside 3,
            Hillcrest 2`. Remit adds the list's duplicates, outliers and totals.
        repeats: How many of the changes edit an object that an earlier one has edited. A sum counts each object once.
        altered: The tables in which unlisted effects can update or delete rows, and a phrase for each cause whose
            tables are not known. A rule approves only those that it lists.
        wording: All the changes in the connector's own words, for approvers only. Pages and rows then show these, and
            fold the fields. Like a change's `context`, it may differ later without stopping the write.
    """

    changes: tuple[Change, ...] = ()
    is_complete: bool = True
    notes: tuple[str, ...] = ()
    target: str = ""
    summary: tuple[str, ...] = ()
    all_changes: tuple[Change, ...] = ()
    all_count: int = 0
    unlisted: str = ""
    reach: tuple[str, ...] | None = None
    highlights: tuple[str, ...] = field(default=(), compare=False, repr=False)
    repeats: int = 0
    altered: tuple[str, ...] = ()
    wording: tuple[WordedChange, ...] = field(default=(), compare=False, repr=False)

    def to_json(self) -> str:
        """Return the text that is stored and signed. Empty fields are left out."""
        changes = [
            {name: value for name, value in asdict(change).items() if _is_stored(name, value)}
            for change in self.changes
        ]
        optional = {
            "target": self.target,
            "summary": list(self.summary),
            "all_count": self.all_count,
            "unlisted": self.unlisted,
            "repeats": self.repeats,
            "altered": list(self.altered),
        }
        given = {name: value for name, value in optional.items() if value}
        if self.reach is not None:
            given["reach"] = list(self.reach)
        return canonical({"changes": changes, "is_complete": self.is_complete, "notes": list(self.notes), **given})

    @staticmethod
    def from_json(text: str) -> ChangeList:
        """Parse the result of `to_json`."""
        document = json.loads(text)
        changes = (Change(**{**each, "action": ChangeAction(each["action"])}) for each in document["changes"])
        return ChangeList(
            tuple(changes),
            document["is_complete"],
            tuple(document["notes"]),
            document.get("target", ""),
            summary=tuple(document.get("summary", ())),
            all_count=document.get("all_count", 0),
            unlisted=document.get("unlisted", ""),
            reach=tuple(document["reach"]) if "reach" in document else None,
            repeats=document.get("repeats", 0),
            altered=tuple(document.get("altered", ())),
        )


def _is_stored(name: str, value: object) -> bool:
    if name == "whole" or name in CONTEXT_ATTRIBUTES:
        return False
    if name in ("before", "after"):
        return value is not None
    return name in ("kind", "name") or value != ""
