"""Says what a write with a `current` read replaces, and what the agent's own calls of that read showed."""

import posixpath
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final, Literal

from adapters.upstream.responses import CallResponse, parse_json
from execution.core.calls.readings import Reading
from execution.core.events import canonical
from execution.core.plans.planned_objects import Untouched
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue, Replacements
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.diffs.text_pairs import texts_in
from execution.text.titles import shorten_title
from server.intents.declared.encoding import build_request
from server.intents.declared.expressions import BadValue, Scope, evaluate, render_templates
from server.intents.declared.fields.steady import steady
from server.intents.declared.models import settings_scope
from server.intents.declared.objects.watch import DeclaredWatch, comparable, object_name
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.previews.earlier_reads import responses_of
from server.intents.declared.previews.edited_lines import EditedLines
from server.intents.declared.previews.file_reads import FILE_READS, lines_of_file, responses_for_file
from server.intents.declared.previews.path_spellings import PathSpellings
from server.intents.declared.previews.planned_reads import planned_objects, with_other_object
from server.intents.declared.schema import CallTable, CurrentValueTable, Declaration

_ADVICE: Final = "Read all of it again."
_NOT_READ: Final = Replacements(is_complete=False, advice="Remit could not read it. Try again later.")
_NAME_CHARS_MAX: Final = 200


@dataclass(frozen=True, kw_only=True)
class CurrentValue:
    """The value that a check has read. `reads` has the server's read tools by name.

    stored: in a plan, the text that an edit finds before the earlier calls have changed it.
    """

    declaration: Declaration
    table: CurrentValueTable
    reads: Mapping[str, Declaration]
    ctx: DeclaredContext
    scope: Scope
    reading: Reading
    proposed: Any
    stored: Reading | None = None

    def replacements(self) -> Replacements | None:
        """In a plan, the object has the name under which its agent could read it, whatever earlier calls move."""
        name = self._object
        objects = planned_objects(self.declaration, self.ctx)
        if not name or objects is None:
            return self._of_present_value()
        origin = objects.origin(name)
        if origin is None:
            return None
        at_origin = replace(self, scope=with_other_object(self.scope, name, origin))
        if at_origin._object != origin:
            return None
        follows_moves = origin == name or self.declaration.compares_readings
        if isinstance(objects.state(name), Untouched) and follows_moves:
            return at_origin._of_present_value()
        return at_origin._of_planned_value()

    def _of_planned_value(self) -> Replacements:
        """Only the earlier call that changes the object knows its present value."""
        replaced = (each for each in self._values if self.reading.missing or each.before != each.after)
        values = [replace(each, before=ReplacedValue.UNKNOWN) for each in replaced]
        of_stored = replace(self, reading=self.stored)._of_present_value() if self.stored else None
        return replace(of_stored or Replacements(), values=values)

    def _of_present_value(self) -> Replacements | None:
        if self.reading.missing or self._request is None:
            return None if self.table.proposes_from_state else _NOT_READ
        return Replacements(
            values=self._values,
            tested=self._tested,
            name=self._name,
            reads=[name for name, read in self.reads.items() if self._may_show_value(read.checks[0])],
            shown_by=self._shown_by,
            hinted_by=self._hinted_by,
            advice=_ADVICE,
            present=self.reading.value,
        )

    @cached_property
    def _object(self) -> str:
        return object_name(self.table, self.scope)

    @cached_property
    def _request(self) -> str | None:
        return _request_text(self.declaration, self.table, self.scope)

    @cached_property
    def _present(self) -> Any:
        return comparable(self.table, self.reading.value)

    @cached_property
    def _values(self) -> list[ReplacedValue]:
        """An object is compared field by field, because a read of it usually has values that change by themselves."""
        how: Literal["sets", "removes", "edits"] = "sets"
        if self.table.proposes_from_state:
            how = "edits"
        elif self.proposed is None:
            how = "removes"
        name = self._object or str(self._request)
        present = self._present
        if not isinstance(present, dict):
            after = comparable(self.table, self.proposed)
            return [ReplacedValue(object=name, before=present, after=after, how=how, is_new=present is None)]
        sent = self.proposed if isinstance(self.proposed, dict) else {}
        values = []
        for field in dict.fromkeys([*sent, *(() if self.table.partial else steady(present))]):
            before = steady(present.get(field), depth=1)
            # A server may embed an object where the write sends only its ID.
            is_predictable = not isinstance(before, dict | list) and not isinstance(sent.get(field), dict | list)
            after = sent.get(field) if is_predictable and field in sent else ReplacedValue.UNKNOWN
            # The server may keep a field that is not sent, or be the only one to set it.
            kind = "removes" if how == "sets" and field not in sent else how
            values.append(ReplacedValue(object=name, field=field, before=before, after=after, how=kind))
        return values

    @cached_property
    def _edit(self) -> EditedLines | None:
        if not (self.table.proposes_from_state and isinstance(self._present, str)):
            return None
        return EditedLines(self._present, self._edited)

    def _edited(self, text: str) -> Any:
        with suppress(BadValue):
            return evaluate(self.table.proposed or "", {**self.scope, "before": text})
        return None

    @cached_property
    def _tested(self) -> list[ReplacedValue]:
        """The text under an edit. `based_on` needs no read of it, because the edit quotes what it replaces."""
        if self._edit is None or not self._edit.replaced:
            return []
        return [replace(self._values[0], after=ReplacedValue.UNKNOWN, how="sets", is_new=True)]

    @cached_property
    def _spellings(self) -> PathSpellings | None:
        inspector = DeclaredWatch(self.declaration).inspector(self.table, self.ctx, self.scope)
        return PathSpellings(self._object, inspector) if inspector else None

    def _name(self, value: ReplacedValue) -> str:
        name = shorten_title(mask_secrets(self._object, secrets_of(self.ctx.settings)), _NAME_CHARS_MAX)
        whole = name or f"the {self.declaration.noun or 'object'}"
        return f"{value.field} of {whole}" if value.field else whole

    def _may_show_value(self, call: CallTable) -> bool:
        if self.table.then or self.table.instead:  # the value comes from further reads
            return False
        return call.tool == self.table.tool or bool(self.table.inspector and call.tool in FILE_READS)

    async def _shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        tool = self.reads[read.tool].checks[0].tool or ""
        path = self._object
        if self._spellings and tool in FILE_READS:
            path = await self._spellings.path_in(tool, read)
        shown = [comparable(self.table, each) for each in self._values_in(read, path)]
        return self._shown_values(read, shown) | self._shown_lines(read, path, shown)

    def _shown_lines(self, read: AgentRead, path: str, shown: list[Any]) -> dict[ReplacedValue, Any]:
        if self._edit is None or not self._tested:
            return {}
        texts = [self._edit.as_read(each, is_whole=True) for each in shown if isinstance(each, str)]
        if not shown and self._spellings and (lines := lines_of_file(read, path)) is not None:
            texts = [self._edit.as_read(lines, is_whole=False)]
        known = [each for each in texts if each is not None]
        return {self._tested[0]: ReplacedValue.one_of(known)} if known else {}

    def _shown_values(self, read: AgentRead, shown: list[Any]) -> dict[ReplacedValue, Any]:
        if not shown:
            return {}
        if not isinstance(self._present, dict):
            # A JSON response is kept without its layout.
            document = parse_json(self._present) if isinstance(self._present, str) else None
            is_reworded = document is not None and document in (read.result.get("body"), read.result.get("structured"))
            return {
                self._values[0]: self._present if is_reworded or self._present in shown else ReplacedValue.one_of(shown)
            }
        found = {}
        for value in self._values:
            fields = [steady(each.get(value.field), depth=1) if isinstance(each, dict) else None for each in shown]
            found[value] = value.before if value.before in fields else fields[0]
        return found

    def _values_in(self, read: AgentRead, path: str) -> Iterator[Any]:
        for response in self._responses_in(read, path):
            with suppress(BadValue):
                reading, _ = DeclaredWatch(self.declaration).reading_of(self.table, response, self.scope)
                if not reading.missing:
                    yield reading.value

    def _responses_in(self, read: AgentRead, path: str) -> list[CallResponse]:
        """Return what the preview's own read would have got at that time, if this read tells."""
        declaration = self.reads[read.tool]
        call = declaration.checks[0]
        if self.table.inspector and call.tool in FILE_READS:
            return responses_for_file(call.tool, read, path, self._present)
        scope = {"args": read.arguments, "place": self.ctx.place, **settings_scope(declaration, self.ctx.settings)}
        return responses_of(read.result) if _request_text(declaration, call, scope) == self._request else []

    def _hinted_by(self, read: AgentRead, values: Collection[ReplacedValue]) -> list[ReplacedValue]:
        """Another read of the same name, or of another spelling of the path, may have all of a text."""
        name = posixpath.basename(self._object)
        if not name or not any(name in text for text in texts_in(read.arguments)):
            return []
        texts = list(texts_in(read.result))

        def is_shown(present: str) -> bool:
            is_long = len(present) > _NAME_CHARS_MAX or "\n" in present.strip()
            return any(text.strip() == present.strip() or (is_long and present in text) for text in texts)

        return [each for each in values if isinstance(each.before, str) and is_shown(each.before)]


def _request_text(declaration: Declaration, call: CallTable, scope: Scope) -> str | None:
    """Return a text that is the same for equal calls, or None if the call cannot be built."""
    try:
        if call.tool:
            arguments = render_templates(call.arguments, scope) or {}
            return canonical([call.tool, {name: str(each) for name, each in arguments.items() if each is not None}])
        system = declaration.systems[declaration.system_of(call, *declaration.steps[:1])]
        request = build_request(call, system, scope)
    except BadValue:
        return None
    return canonical([request.method, request.target, request.body.hex()])
