"""Makes the reads that a declaration's `current` and `watch` describe."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.responses import CallResponse
from execution.core.calls.read_back import DIFFERS, NOTICE, READ_BACK
from execution.core.calls.readings import CURRENT, TOO_LARGE_TO_READ, Reading, Readings
from execution.core.outcomes import FailureClass, Unprepared
from execution.intents.redaction import secrets_of
from server.intents.declared.expressions import (
    UNORDERED,
    BadValue,
    Scope,
    condition_holds,
    evaluate,
    reads_any_name,
    render_text,
    sort_lists,
    template_references,
)
from server.intents.declared.long_numbers import (
    digits_of,
)
from server.intents.declared.objects.filesystem import FileInspector
from server.intents.declared.objects.partial_lists import PageReading, partial_list
from server.intents.declared.objects.renames import RENAMED, has_left_path
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.declared.responses.stored_values import not_stored, stored_instead
from server.intents.declared.schema import CallTable, CurrentValueTable, Declaration

CHANGED: Final = ErrorCode.CURRENT_VALUE_CHANGED
_NOT_FOUND: Final = (404, 410)


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialReading(Reading):
    """The written fields of an object. The `whole` one gives the title, and is neither compared nor saved."""

    whole: Any


@dataclass(frozen=True)
class DeclaredWatch:
    """Implements `Watch`."""

    declaration: Declaration

    @property
    def guard(self) -> str | None:
        return CHANGED if self.declaration.compares_readings else None

    @property
    def recovers(self) -> bool:
        return self.declaration.state_lookup is not None

    @property
    def is_exact(self) -> bool:
        return all(step.lookup.exact for step in self.declaration.steps if step.lookup)

    async def read(self, ctx: DeclaredContext) -> Readings:
        scope, found = _expression_scope(self.declaration, ctx), {}
        for name, table in self.declaration.reads.items():
            found[name] = as_saved(table, await self.read_object(table, ctx, scope))
        return found

    def sides(self, ctx: DeclaredContext, current: Reading) -> tuple[Any, Any]:
        table = self.declaration.current
        assert table is not None
        is_known = not (table.proposes_from_state and current.missing)
        scope = {**_expression_scope(self.declaration, ctx), "before": current.value}
        proposed = evaluate(table.proposed, scope) if table.proposed and is_known else None
        return comparable(table, current.value), proposed

    def differences(self, ctx: DeclaredContext, before: Readings, after: Readings) -> Mapping[str, str]:
        if missing_value(after):
            return {}
        if has_left_path(self.declaration, before, after):
            return {NOTICE: f"{RENAMED} Remit could not read it back, and cannot undo this."}
        try:
            return self._unstored_values(ctx, before, after) or self._other_values(ctx, before, after)
        except BadValue:
            return {}

    def _unstored_values(self, ctx: DeclaredContext, before: Readings, after: Readings) -> Mapping[str, str]:
        source = self.declaration.not_stored
        if source is None or missing_value(before):
            return {}
        return not_stored(evaluate(source, self._state_scope(ctx, before, after)), secrets_of(ctx.settings))

    def _other_values(self, ctx: DeclaredContext, before: Readings, after: Readings) -> Mapping[str, str]:
        """Compare with the proposed value. Without one, only the lookup can tell that something differs."""
        current = self.declaration.current
        is_dry_run = current and current.dry_run and self.holds(current.dry_run, ctx, before, after)
        if is_dry_run or (self.recovers and self.shows_write(ctx, before, after)):
            return {}
        if current is not None and current.save and (proposed := self.sides(ctx, before[CURRENT])[1]) is not None:
            stored = comparable(current, after[CURRENT].value)
            return self._compare_with_sent(ctx, before[CURRENT].value, comparable(current, proposed), stored)
        return {READ_BACK: DIFFERS} if self.recovers and not missing_value(before) else {}

    def _compare_with_sent(self, ctx: DeclaredContext, earlier: Any, sent: Any, stored: Any) -> Mapping[str, str]:
        from server.intents.declared.fields.merges import merge_result, merged_fields  # only workers get here

        secrets = secrets_of(ctx.settings)
        merged = merged_fields(self.declaration, earlier, sent, stored)
        if not merged:
            return stored_instead(sent, stored, secrets)
        others = {name: value for name, value in sent.items() if name not in merged}
        return merge_result(merged, secrets) | stored_instead(others, stored, secrets)

    def shows_write(self, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        return self.holds(self.declaration.state_lookup or "`false`", ctx, before, after)

    def holds(self, condition: str, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        """Test a condition on `before` and `after`. It is false if it needs a value that is not known."""
        sides = {"before": before, "after": after}
        if any(reads_any_name(condition, name) and missing_value(side) for name, side in sides.items()):
            return False
        try:
            return condition_holds(condition, self._state_scope(ctx, before, after))
        except BadValue:
            return False

    def _state_scope(self, ctx: DeclaredContext, before: Readings, after: Readings) -> Scope:
        sides = {"before": before, "after": after}
        values = {name: self.declaration.state_value(self._comparable(side)) for name, side in sides.items()}
        names = [name for name, table in self.declaration.reads.items() if table.unordered]
        unordered = tuple((side,) if self.declaration.current else (side, name) for side in sides for name in names)
        return {**_expression_scope(self.declaration, ctx), **values, UNORDERED: unordered}

    def _comparable(self, readings: Readings) -> Readings:
        tables = self.declaration.reads
        return {name: replace(each, value=comparable(tables[name], each.value)) for name, each in readings.items()}

    async def read_object(self, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope) -> Reading:
        """Read one object. An outage raises Unprepared, and any other error makes it unreadable."""
        name = object_name(table, scope)
        if any(path[0] == "results" and path[1] not in ctx.results for path in template_references(table.templates())):
            return Reading.of(None, name)  # the write is about to create it
        if table.instead:
            probed = await self.call(table.instead, ctx, scope)
            value = None if probed is None or probed.is_error else _select(table.instead.value, probed, scope)
            if value is not None and value is not False:
                return Reading.of(value, name)
        response = await self.call(table, ctx, scope)
        reading, value = self.reading_of(table, response, scope)
        if table.then and response and not (reading.missing or is_absent(table, response, scope)):
            return (await self._read_further(table, ctx, {**scope, "first": value})).named(name)
        if reading.missing and (inspector := self.inspector(table, ctx, scope)):
            return await inspector.refine(name, reading, value)
        return replace(reading, digits=digits_of(reading.value, response.text)) if response else reading

    async def _read_further(self, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope) -> Reading:
        read = next((each for each in table.then if condition_holds(each.when, scope)), None)
        if read is None:
            return Reading.unreadable()
        response = await self.call(read, ctx, scope)
        if response is None:
            return Reading.unreadable(why=TOO_LARGE_TO_READ)
        value = None if response.is_error else _select(read.value, response, scope)
        if value is None or value is False:
            return Reading.unreadable()
        digest = Reading.of(comparable(table, value)).digest
        return Reading(value=value, digest=digest, digits=digits_of(value, response.text))

    def reading_of(self, table: CurrentValueTable, response: CallResponse | None, scope: Scope) -> tuple[Reading, Any]:
        """Also return the value as it arrived, even if it may not be exact."""
        name = object_name(table, scope)
        if response is None:
            return Reading.unreadable(name, TOO_LARGE_TO_READ), None
        if is_absent(table, response, scope):
            return Reading.of(None, name), None
        if response.is_error or (table.unreadable and _select(table.unreadable, response, scope)):
            return Reading.unreadable(name), None
        proposed = evaluate(table.proposed, scope) if table.proposed and not table.proposes_from_state else None
        source = table.value or ("text" if isinstance(proposed, str) else "not_null(body, text)")
        whole = _select(source, response, scope)
        value = keep_written_fields(proposed, whole) if table.partial else whole
        # A string in a JSON document is exact. Other text has passed a decoder that replaces invalid bytes.
        is_decoded = value == response.text or "from_base64" in source
        if table.save and is_decoded and isinstance(value, str):
            return Reading.decoded(value, name), value
        digest = Reading.of(comparable(table, value)).digest
        if page := partial_list(table, response, value):
            return PageReading(value=value, digest=digest, object=name, page=page), value
        if table.partial and table.title:
            return PartialReading(value=value, digest=digest, object=name, whole=whole), value
        return Reading(value=value, digest=digest, object=name), value

    def inspector(self, table: CurrentValueTable, ctx: DeclaredContext, scope: Scope) -> FileInspector | None:
        """Return what learns more about the table's objects than its read does, if it names one."""

        async def probe(name: str, path: str) -> CallResponse | None:
            call = table.probes.get(name)
            return await self.call(call, ctx, {**scope, "object": path}) if call else None

        return FileInspector(probe) if table.inspector else None

    async def call(self, call: CallTable, ctx: DeclaredContext, scope: Scope) -> CallResponse | None:
        """Return None if the response is too large. An earlier check has compared the tools' schemas."""
        declaration = self.declaration
        connection = ctx.client[declaration.system_of(call, declaration.steps[0])]
        try:
            response = await (
                connection.query(call, scope, read_only=False) if call.tool else connection.read(call, scope)
            )
        except Unprepared as error:
            if error.code == ErrorCode.ANSWER_TOO_LARGE:
                return None
            raise
        if response.is_rate_limited or response.status in (401, 408) or (response.status or 0) >= 500:
            raise Unprepared(FailureClass.TRANSIENT, response.retry_code, response.retry_after_s)
        return response


def object_name(table: CurrentValueTable, scope: Scope) -> str:
    """Return the name by which calls that concern the same object recognize it, if it has one."""
    name = render_text(table.object, scope) if table.object else ""
    return name.rstrip("/") or name


def missing_value(readings: Readings) -> str:
    """Return why one of the values is not known, or an empty string."""
    return next((each.missing for each in readings.values() if each.missing), "")


def keep_written_fields(proposed: Any, value: Any) -> Any:
    """Keep the top-level fields that the write sets. A nested object stays whole, because many APIs replace it."""
    if not (isinstance(proposed, dict) and isinstance(value, dict)):
        return value
    return {name: value[name] for name in proposed if name in value}


def comparable(table: CurrentValueTable, value: Any) -> Any:
    """Return the value as it is hashed and compared. A reading keeps the original order, which an undo restores."""
    return sort_lists(value) if table.unordered else value


def _select(source: str, response: CallResponse, scope: Scope) -> Any:
    return evaluate(source, response.add_to_template_scope(scope))


def is_absent(table: CurrentValueTable, response: CallResponse, scope: Scope) -> bool:
    """Whether the response says that the object does not exist."""
    if isinstance(table.absent, str):
        return bool(_select(table.absent, response, scope))
    return response.status in (_NOT_FOUND if table.absent is None else table.absent)


def as_saved(table: CurrentValueTable, reading: Reading) -> Reading:
    """Return the reading as expressions get it. Where the value is not saved, its digest stands for it."""
    if table.save or reading.is_absent or not reading.digest:
        return reading
    return Reading(value=reading.digest, digest=reading.digest, object=reading.object)
