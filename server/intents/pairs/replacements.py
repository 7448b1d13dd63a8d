"""Says what a paired write replaces, and what the agent's own reads showed of its object."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any, Final

from execution.core.calls.readings import CURRENT
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue, Replacements
from execution.intents.redaction import mask_secrets
from execution.text.titles import shorten_title
from server.intents.declared.expressions import BadValue
from server.intents.declared.fields.references import is_empty
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.previews.earlier_reads import responses_of, same_arguments
from server.intents.pairs.listings import Listings, Repeat
from server.intents.pairs.naming import name_of
from server.intents.pairs.raw_responses import whole_response
from server.intents.pairs.responses import NotShown, find_object
from server.intents.pairs.state import ObjectState
from server.intents.pairs.table import Tool

UNREAD_OBJECT: Final = Replacements(is_complete=False, advice="Remit could not read the object. Try again later.")


@dataclass(frozen=True)
class PairedValues:
    """`state` is the object as the preview has read it, through the tool `read`. `reads` names all read tools."""

    state: ObjectState
    read: Tool
    secrets: Collection[str]
    reads: Collection[str]
    repeat: Repeat

    def replacements(self) -> Replacements:
        """Return the fields that the call sets, and the object as a whole."""
        return Replacements(
            values=[*self._fields, self._whole],
            noted=self._noted,
            present=self.state.item,
            name=self._name,
            reads=(self.read.name,) if self.state.call.pair.raw else self.reads,
            shown_by=self._shown_by,
            advice=f"Read it again with query_{self.read.declaration.name}_{self.read.name}, without other options.",
        )

    @cached_property
    def _fields(self) -> dict[ReplacedValue, WrittenField]:
        """A field that the call omits is an edit of another field, even if the server may reset it."""
        fields = {}
        for written in self.state.match.fields if self.state.item is not None else ():
            if written.is_omitted:
                continue
            value = ReplacedValue(
                object=self.state.call.object_key,
                field=written.label,
                before=_contents(written),
                after=ReplacedValue.UNKNOWN,
                how="sets",
            )
            if not written.is_converted:
                value = replace(value, after=written.given, argument=written.path, holds=partial(_holds, written))
            fields[value] = written
        return fields

    @cached_property
    def _whole(self) -> ReplacedValue:
        """Any call may change the whole object. A deletion loses it, and a raw pair may replace any of it."""
        state = self.state
        pair = state.call.pair
        unknown = ReplacedValue.UNKNOWN
        if state.item is None or not (state.is_deletion or (pair.raw and pair.is_guarded)):
            return ReplacedValue(object=state.call.object_key, before=unknown, after=unknown, how="edits")
        # Under the name of its reading, the readings around a raw pair's write tell what it has left.
        name = state.readings()[CURRENT].object if pair.raw else state.call.object_key
        return ReplacedValue(object=name, before=state.guarded, after=unknown, how="removes")

    @cached_property
    def _noted(self) -> list[ReplacedValue]:
        """A call without fields, such as one that archives, is approved for the object as a whole."""
        state = self.state
        if not (state.is_part and state.call.pair.is_guarded) or self._whole.how != "edits":
            return []
        return [replace(self._whole, before=state.guarded)]

    def _name(self, value: ReplacedValue) -> str:
        """A status shows this outside `untrusted`, so it comes from the call and not from the object's title."""
        call = self.state.call
        whole = shorten_title(mask_secrets(f"{call.pair.noun} {name_of(call, None)}", self.secrets))
        return f"{value.field} of {whole}" if value.field else whole

    @cached_property
    def _listings(self) -> Listings:
        deleted = self._whole if self._whole.how == "removes" else None
        return Listings(self.state, self._fields, deleted, self.repeat)

    async def _shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        call = self.state.call
        schema = self.read.input_schema.document
        if read.tool != self.read.name or not same_arguments(read.arguments, call.read_arguments, schema):
            return {} if call.pair.raw else await self._listings.shown_by(read)
        shown: dict[ReplacedValue, Any] = {}
        for earlier in self._states_in(read):
            for value, contents in self._values_of(earlier).items():
                if value not in shown or contents == value.before:
                    shown[value] = contents
            if shown and all(contents == value.before for value, contents in shown.items()):
                break
        return shown

    def _states_in(self, read: AgentRead) -> Iterator[ObjectState]:
        call = self.state.call
        for response in responses_of(read.result):
            with suppress(NotShown, BadValue, RecursionError):
                found = whole_response(call, response) if call.pair.raw else find_object(call, response)
                if found.item is not None:
                    yield replace(self.state, item=found.item, ids=found.ids, beside=found.beside)

    def _values_of(self, earlier: ObjectState) -> dict[ReplacedValue, Any]:
        shown = {self._whole: earlier.guarded} if self._whole.how == "removes" else {}
        shown |= dict.fromkeys(self._noted, earlier.guarded) if self._noted else {}
        matched = {each.path: each for each in earlier.match.fields}
        for value, written in self._fields.items():
            if written.path in matched:
                shown[value] = _contents(matched[written.path])
            elif self._lacks_only_empty_field(earlier.item, written):
                shown[value] = _contents(replace(written, stored=None))
        return shown

    def _lacks_only_empty_field(self, item: Any, written: WrittenField) -> bool:
        """Many servers leave out a field that is empty."""
        present = self.state.item
        if not (isinstance(item, dict) and isinstance(present, dict) and written.sources):
            return False
        return not item.keys().isdisjoint(present) and all(is_empty(item.get(name)) for name in written.sources)


def _contents(written: WrittenField) -> Any:
    return None if is_empty(written.stored) else written.contents


def _holds(written: WrittenField, argument: Any) -> bool:
    return replace(written, given=argument).shows_sent
