"""Names the objects that a wrapped tool's call changes, and reads whether they still show a finished call.

`repeat_when_changed` compares a pair's values only if it is confirmed, or if its read is the GET of the written URL.
With any pair, a call is new once its arguments lead to another object, unless that is beyond a list's first page.
"""

import posixpath
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from execution.catalog import CatalogEntry, RepeatSupport
from execution.core.calls.objects import object_hash, title_hash
from execution.core.calls.readings import CURRENT, Readings, from_document, is_same_state
from execution.core.command import StepContext
from execution.core.outcomes import Absent, Present
from execution.intents.calls import BoundIntent, Hooks
from execution.intents.model import Intent
from execution.intents.objects.watched_calls import saved_values
from execution.ports import Ports
from execution.proposal import Proposal
from server.intents.declared.expressions import BadValue, evaluate, render_templates, template_references
from server.intents.declared.models import ToolArguments
from server.intents.declared.objects.watch import DeclaredWatch, comparable, keep_written_fields, missing_value
from server.intents.declared.operations import DeclaredContext, _expression_scope
from server.intents.wrapped.file import STEP, WrappedTool

_UPDATES: Final = ("PUT", "PATCH", "DELETE")
_NAME_WORDS_MAX: Final = 3


def with_repeats(entry: CatalogEntry, intent: Intent, tool: WrappedTool | None, *, is_on: bool) -> CatalogEntry:
    """Let the entry name its objects and, if the server's file asks for that, repeat a call that no longer shows."""
    if tool is None:
        return entry
    entry = replace(entry, objects=partial(_call_objects, intent, tool))
    if not is_on or tool.runs_each_time:
        return entry
    declaration = tool.declaration
    reader = _WriteReader(
        tool, BoundIntent(intent=intent, places=entry.places, hooks=Hooks()), entry.definition.version
    )
    has_guarded_pair = any(pair.is_guarded for pair in tool.pairs)
    can_read = has_guarded_pair or bool(tool.repeat_when or declaration.reads or declaration.steps[0].lookup)
    support = RepeatSupport(
        shows_write=reader.shows_write if can_read else None,
        has_key=bool(declaration.key),
        depends_on_state=tool.repeat_when is not None,
    )
    return replace(entry, repeats=support)


def _call_objects(intent: Intent, tool: WrappedTool, proposal: Proposal) -> tuple[str, ...]:
    from execution.core.calls.file_paths import path_marks  # a command that only lists calls does not load this

    arguments = proposal.arguments.get("arguments", {})
    names = _object_names(tool, arguments)
    if hashes := sorted({object_hash(intent.name, proposal.site, name) for name in names}):
        paths = [arguments[name] for name in tool.paths if isinstance(arguments.get(name), str)]
        return (*hashes, *path_marks(f"{intent.name}/{proposal.site}", tool.name, paths))
    if intent.title is None or not arguments or tool.runs_each_time:
        return ()
    title = intent.title(ToolArguments(arguments=arguments))
    return (title_hash(proposal.intent, proposal.site, title, _without_prose(arguments)),)


def _without_prose(value: Any) -> Any:
    """Blank the running texts, which a revision rewords. Any other value may say whom or what the call is for."""
    if isinstance(value, Mapping):
        return {name: _without_prose(each) for name, each in value.items()}
    if isinstance(value, list):
        return [_without_prose(each) for each in value]
    is_prose = isinstance(value, str) and len(value.split()) > _NAME_WORDS_MAX and "@" not in value
    return "" if is_prose else value


def _object_names(tool: WrappedTool, arguments: Mapping[str, Any]) -> Iterator[Any]:
    """Yield what the tool's table says about its objects: their names, their URL, or the read that fetches them."""
    declaration = tool.declaration
    call = declaration.steps[0]
    templates: list[Any] = [table.object for table in declaration.reads.values() if table.object]
    method, _, path = (call.request or "").partition(" ")
    if method in _UPDATES:
        templates.append({"path": path, "query": call.query})
    if declaration.current and not templates:
        read = {key: each for key, each in declaration.current.templates().items() if each}
        if template_references(read):  # a read without arguments may fetch everything, such as a whole graph
            templates.append([declaration.current.tool or "", read])
    for template in templates:
        if all(reference[0] == "args" for reference in template_references(template)):
            with suppress(BadValue):
                yield _normalized(render_templates(template, {"args": arguments}))
    yield from (_normalized(arguments[name]) for name in tool.paths if name in arguments)


def _normalized(name: Any) -> Any:
    return posixpath.normpath(name) if isinstance(name, str) and name.startswith("/") else name


@dataclass(frozen=True)
class _WriteReader:
    """Reads with the tool's current table. `version` is that of its definition."""

    tool: WrappedTool
    binding: BoundIntent
    version: int

    async def shows_write(self, ports: Ports, context: StepContext) -> bool | None:
        """Return whether the objects show the finished call, or None if that cannot be told. Raises Unprepared."""
        declaration = self.tool.declaration
        watch = DeclaredWatch(declaration)
        ctx = await self.binding.context(STEP, ports, context)
        with suppress(BadValue):
            if self.tool.repeat_when is not None:
                reading = await watch.read_object(self.tool.repeat_when, ctx, _expression_scope(declaration, ctx))
                return None if reading.missing else not reading.value
            if declaration.reads:
                return await self._compare(await watch.read(ctx), ctx, ports, context)
            if any(pair.is_guarded for pair in self.tool.pairs):
                from server.intents.pairs.intent import still_shows_write

                saved = await saved_values(ports, context.root_id)
                return await still_shows_write(self.binding.intent, ctx, from_document(saved.after))
            found = await self.binding.lookup(STEP, self.binding.intent.all_steps[0], ports, context)
            return isinstance(found, Present) if isinstance(found, Present | Absent) else None
        return None

    async def _compare(self, now: Readings, ctx: DeclaredContext, ports: Ports, context: StepContext) -> bool | None:
        if not all(each.digest for each in now.values()):
            return None
        if self._creates_object():  # an edited object was still created
            return any(not each.is_absent for each in now.values())
        watch = DeclaredWatch(self.tool.declaration)
        is_as_proposed = self._is_as_proposed(now, ctx)
        if is_as_proposed or watch.shows_write(ctx, now, now):
            return True
        if context.params["definition"] != self.version:  # another version may have read other things
            return is_as_proposed
        saved = await saved_values(ports, context.root_id)
        before = from_document(saved.before)
        after = from_document(saved.after)
        if before and watch.shows_write(ctx, before, now):
            return True
        return is_same_state(after, now) if after and all(each.digest for each in after.values()) else is_as_proposed

    def _creates_object(self) -> bool:
        """Such a read needs an ID from the call's result."""
        tables = self.tool.declaration.reads.values()
        return any(path[0] == "results" for table in tables for path in template_references(table.templates()))

    def _is_as_proposed(self, now: Readings, ctx: DeclaredContext) -> bool | None:
        """Compare the object with what `current` proposes, if that follows from the arguments alone."""
        declaration = self.tool.declaration
        current = declaration.current
        if current is None or missing_value(now) or (current.proposed and current.proposes_from_state):
            return None
        proposed = evaluate(current.proposed, _expression_scope(declaration, ctx)) if current.proposed else None
        found = keep_written_fields(proposed, now[CURRENT].value)
        return bool(comparable(current, found) == comparable(current, proposed))
