"""Compiles a wrapped server. Each write tool is a declared intent, and all of them share one grant and connection."""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial, reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from pydantic import BaseModel

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import SCHEMA_CHANGED, text_digest
from execution import catalog
from execution.catalog import Place, Plan, PreviousVersion, ServerTool, ToolServer
from execution.core.calls.order import WriteOrder
from execution.core.events import canonical
from execution.core.outcomes import Unprepared
from execution.intents.clients import Clients, Connectable
from execution.intents.compiler import compile_intent
from execution.intents.model import Check, Context, Intent, Result, Step
from execution.intents.planning import definition_version
from execution.intents.redaction import with_credential_masking
from execution.intents.titles import tool_title
from execution.intents.undo.compiler import with_undo
from execution.intents.user_code import UserCodeError
from execution.intents.watch import UndoContext
from execution.proposal import IntakeRefused, Proposal
from server.intents.declared.expressions import BadValue, render_text, root_names
from server.intents.declared.loader import _build_intent
from server.intents.declared.models import ToolArguments, settings_model, try_requests
from server.intents.declared.previews.watch_preview import needs_preview
from server.intents.declared.runtime import IntentRuntime
from server.intents.declared.schema import CallTable, Declaration, require, suggest_spelling
from server.intents.declared.schemas.tool_updates import ReviewedTools
from server.intents.declared.systems import SystemConnections
from server.intents.declared.validation import validate_declaration
from server.intents.deletions import names_deletion
from server.intents.wrapped.file import STEP, WrappedFile, WrappedTool, locate_errors
from server.intents.wrapped.health import SECRET_UNREADABLE, ServerFinding, examine, mcp_tools_by_system
from server.intents.wrapped.repeats import with_repeats
from server.intents.wrapped.session_guard import has_left_context, prepare_on_same_session, session_state
from server.intents.wrapped.undeclared import split_undeclared
from server.intents.wrapped.url_calls import has_url

if TYPE_CHECKING:
    from server.intents.pairs.table import PairTable

TURNED_OFF: Final = ErrorCode.TOOL_TURNED_OFF
_TURNED_OFF_MESSAGE: Final = "An operator turned this tool off, or it is not allowed in this place."


@dataclass(frozen=True)
class _Connector:
    name: str
    version: str
    connect: Callable[[Any], SystemConnections]


class _SharedClients(Clients):
    """Gives tools with the same systems the same client, so that a worker starts the server only once."""

    def __init__(
        self, connectors: Mapping[int | str, _Connector], tools: Sequence[WrappedTool], places: Mapping[str, Place]
    ) -> None:
        super().__init__()
        self._connectors = connectors
        self._tools = tools
        self._places = places

    async def examine(self, place: str, *, contact: bool) -> ServerFinding | None:
        """Check the server through the connection that its calls use, so that no second process runs beside it."""
        settings = self._places[place].settings
        tools = [tool for tool in self._tools if _place_allows_tool(settings, tool.name)]
        try:
            systems = await self.client_for_tool(tools[0].version, place, settings)
        except UserCodeError, Unprepared:
            return ServerFinding(SECRET_UNREADABLE)
        assert isinstance(systems, SystemConnections), "every connector opens these"
        return await examine(systems, mcp_tools_by_system(tools), place, contact=contact)

    async def get(self, intent: Connectable, place: str, settings: Any, *, threads: bool) -> object:
        return await self.client_for_tool(intent.version, place, settings)

    async def client_for_tool(self, version: int | str, place: str, settings: Any) -> object:
        return await super().get(self._connectors[version], place, settings, threads=False)


class WrappedServer:
    """A server's file with its environment. Its members raise ConfigError."""

    def __init__(self, file: WrappedFile, runtime: IntentRuntime) -> None:
        self.name = file.name
        self.file = file
        reviewed = ReviewedTools(file.reviewed_input, runtime.history and runtime.history / file.name)
        offered_reads = {tool.name: tool.declaration for tool in file.tools if tool.is_read}
        self._runtime = replace(runtime, reviewed=reviewed, reads=offered_reads)
        self._writes = {tool.name for tool in file.tools if not tool.is_read}
        self._url_writes = {tool.name for tool in file.url_writes}
        self._reads = {tool.name: tool for tool in (*file.pair_reads, *file.tools) if tool.is_read}
        self._profiled = {tool.name for tool in file.tools if tool.has_profile}

    @cached_property
    def settings(self) -> type[BaseModel]:
        """The model of `[intent.NAME.PLACE]`. Its key `tools` limits the place to some of the tools."""
        file = self.file
        used = validate_declaration(file.base).union(*(tool.used for tool in (*file.tools, *file.pair_reads)))
        optional = {reference for tool in file.older for reference in tool.used}
        with locate_errors(file.source):
            tools = [tool.declaration for tool in file.tools]
            return settings_model(file.base, used, [*sorted(optional), ("settings", "tools")], tools)

    def intents(self, *, retired: bool = False) -> dict[str, Intent]:
        """Return the intent of each write tool. `retired` includes those of earlier commands and of reads with URLs."""
        versions = defaultdict[str, list[WrappedTool]](list)
        for tool in (*self.file.older, *self.file.url_writes, *(tool for tool in self.file.tools if not tool.is_read)):
            if retired or tool.name in self._writes:
                versions[tool.name].append(tool)
        return {
            name: self._tool_intent(each[-1], list(map(self._tool_intent, each[:-1])))
            for name, each in versions.items()
        }

    def compile(self, places: Mapping[str, Place], *, is_shipped: bool = False, **limits: Any) -> ToolServer:
        """Return the catalog entry. `limits` are those of `compile_intent`. `is_shipped`: the file is Remit's own."""
        file = self.file
        for name, place in places.items():
            self._check_place(name, place.settings.tools)
        current = {tool.name: tool for tool in (*file.tools, *file.url_writes) if not tool.is_read}
        connectors: dict[int | str, _Connector] = {
            tool.version: _Connector(
                self.name,
                tool.connection,
                partial(SystemConnections, tool.declaration, self._runtime_in_directory(tool.directory)),
            )
            for tool in (*file.older, *file.tools, *file.url_writes)
        }
        masking = {
            name: replace(place, settings=with_credential_masking(place.settings)) for name, place in places.items()
        }
        masks = {tool.name: tool.masks_credentials for tool in file.tools}

        def places_for(tool: str) -> Mapping[str, Place]:
            return masking if masks.get(tool, file.masks_credentials) else places

        allowed = {
            tool.name: {
                name: place
                for name, place in places_for(tool.name).items()
                if _place_allows_tool(place.settings, tool.name)
            }
            for tool in file.tools
        }

        def tool_entry(name: str, intent: Intent) -> catalog.CatalogEntry:
            tool = current.get(name)
            compiled = compile_intent(intent, places_for(name), **limits)
            entry = _name_after_tool(compiled, file, name, tool, allowed.get(name, {}))
            if is_shipped:
                entry = replace(entry, before_update=cache(partial(earlier_entry, name, intent)))
            return with_undo(with_repeats(entry, intent, tool, is_on=file.repeat_when_changed), intent)

        def earlier_entry(name: str, intent: Intent, version: int) -> catalog.CatalogEntry | None:
            earlier = next((each for each in intent.older if definition_version(each) == version), None)
            return None if earlier is None else tool_entry(name, earlier)

        reads = []
        for tool in file.tools:
            if tool.is_read:
                from server.intents.wrapped.reads import read_operation  # a server without reads does not need it

                reads.append(read_operation(tool, allowed[tool.name], refuses_urls=tool.name in self._url_writes))
        return ToolServer(
            grant=self.name,
            systems=tuple(file.base.systems),
            intents=tuple(tool_entry(name, intent) for name, intent in self.intents(retired=True).items()),
            reads=tuple(reads),
            tools={
                tool.name: _server_tool(tool, allowed[tool.name], asks_for_urls=tool.name in self._url_writes)
                for tool in file.tools
                if allowed[tool.name]
            },
            ports=partial(_SharedClients, connectors, file.tools, places),
            write_order=_write_order(file),
            has_session=any(tool.declaration.steps[0].tool for tool in file.tools if not tool.is_read),
            is_local=_is_local(file),
            hides_home=all(system.hide_home for system in file.base.systems.values()),
            instructions=file.instructions,
            off=(*file.off, *(name for name, where in allowed.items() if not where)),
        )

    def connect(self, settings: BaseModel) -> SystemConnections:
        """Return connections for use outside a worker. The caller closes them."""
        return SystemConnections(self.file.base, self._runtime_in_directory(self.file.directory), settings)

    def _runtime_in_directory(self, directory: str) -> IntentRuntime:
        return replace(self._runtime, directory=Path(self._runtime.directory or "", directory))

    def _tool_intent(self, tool: WrappedTool, older: Sequence[Intent] = ()) -> Intent:
        async def is_tool_enabled(ctx: Context[Any, Any]) -> Result | bool:
            """check that the tool is still turned on"""
            is_on = tool.name in self._writes or any(each.version == tool.version for each in self.file.url_writes)
            is_enabled = is_on and _place_allows_tool(ctx.settings, tool.name)
            # A separate check would change the version of every tool, and so strand its waiting commands.
            return is_enabled and await session_state(self.file, tool, ctx)

        async def are_undo_tools_enabled(ctx: Context[Any, Any]) -> Result | bool:
            """check that the tools are still turned on"""
            tables = _undo_calls(tool)
            called = {tables[index].tool for index in ctx.calls} if isinstance(ctx, UndoContext) else set()
            return self.file.calls_off.isdisjoint(called) and await is_tool_enabled(ctx)

        own: dict[str, Any] = {
            "arguments": ToolArguments,
            "key": partial(_call_object_id, tool),
            "settings": self.settings,
        }
        if names := tool.declaration.target:
            own["target"] = lambda args: canonical([args.arguments.get(name) for name in names])
        with locate_errors(self.file.source, tool.name):
            runtime = self._runtime_in_directory(tool.directory)
            intent = _build_intent(_with_reviewed_schema(tool), tool.version, runtime, older, own)
        if self.file.switch_calls:
            call, *later = intent.steps
            assert isinstance(call, Step), "the tool's own call comes first"
            prepare: Any = call.prepare  # that of a declared step is always asynchronous
            guarded = partial(prepare_on_same_session, self.file, tool, TURNED_OFF, prepare)
            intent = replace(intent, steps=[replace(call, prepare=guarded), *later])
        if tool.pairs:
            from server.intents.pairs.intent import with_pairs  # only homes with pairs load this

            intent = with_pairs(intent, tool, self._reads, partial(has_left_context, self.file, tool, TURNED_OFF))
        changed = f"The server has changed or removed this tool. An operator must run `remit wrap {self.name}`."
        checks = [replace(each, message=changed) if each.name == SCHEMA_CHANGED else each for each in intent.checks]
        if tool.location:
            from server.intents.wrapped.location import location_check  # only homes with a browser load this

            # It comes last, so that the least time passes between its read and the write.
            checks.append(location_check(tool.declaration, tool.location, partial(_call_title, tool)))
        return replace(
            intent,
            checks=[Check(TURNED_OFF, is_tool_enabled, message=_TURNED_OFF_MESSAGE, until=STEP), *checks],
            undo_checks=[Check(TURNED_OFF, are_undo_tools_enabled, message=_TURNED_OFF_MESSAGE), *intent.undo_checks],
            undoes_as_shown=_undoes_as_shown(tool, has_profile=tool.name in self._profiled),
            noun=intent.noun or "call",
            title=partial(_call_title, tool),
            plain_key=True,  # it already shows nothing but the tool
        )

    def _check_place(self, place: str, listed: Any) -> None:
        known, key = [*(tool.name for tool in self.file.tools), *self.file.off], f"intent.{self.name}.{place}.tools"
        with locate_errors("remit.toml"):
            require(isinstance(listed, list | None), key, "must be a list", 'Write tools = ["NAME"].')
            for name in (name for name in listed or () if name not in known):
                require(False, key, f'there is no tool "{name}"', suggest_spelling(str(name), known))


def _undo_calls(tool: WrappedTool) -> list[CallTable]:
    """Return the calls that an undo can make, by their indexes."""
    if any(pair.is_guarded for pair in tool.pairs):
        return [tool.declaration.steps[0], *(entry for pair in tool.pairs for entry in pair.undo if entry.is_remote)]
    return [entry for entry in tool.declaration.undo or () if entry.is_remote]


def _undoes_as_shown(tool: WrappedTool, *, has_profile: bool) -> bool:
    """MCP servers often clean up text for a model. Only a profile knows that a server's read is exact."""
    may_alter = bool(tool.declaration.steps[0].tool) and not has_profile
    if guarded := [pair for pair in tool.pairs if pair.is_guarded]:
        return may_alter or not all(pair.confirmed for pair in guarded)
    return may_alter and any("before" in root_names(call.templates()) for call in _undo_calls(tool))


def _write_order(file: WrappedFile) -> WriteOrder:
    """A program that Remit starts was written for one client, so it also gets one write at a time from all agents."""
    if file.parallel_writes:
        return WriteOrder.PARALLEL
    return WriteOrder.EXCLUSIVE if _is_local(file) else WriteOrder.PER_AGENT


def _is_local(file: WrappedFile) -> bool:
    return any(system.command for system in file.base.systems.values())


def _with_reviewed_schema(tool: WrappedTool) -> Declaration:
    """Let the tool's call go ahead after a change of the server's schema, if both schemas allow it."""
    call, *later = tool.declaration.steps
    call = call.model_copy(update={"reviewed_schema": tool.input_schema.document})
    return tool.declaration.model_copy(update={"steps": [call, *later]})


def _place_allows_tool(settings: Any, tool: str) -> bool:
    return settings.tools is None or tool in settings.tools


def _call_object_id(tool: WrappedTool, args: ToolArguments) -> str:
    """Return the object ID: the tool and a hash of its business key or, without one, of all its arguments."""
    keys: list[Any] = [reduce(_member_value, path.split("."), args.arguments) for path in tool.declaration.key]
    values = keys or [args.arguments]
    if all(value in (None, "") for value in values):
        return ""
    return f"{tool.name.strip('_')[:39]}-{text_digest(canonical([tool.name, values]))[:24]}"


def _call_title(tool: WrappedTool, args: ToolArguments) -> str:
    """An undeclared argument has no effect, so it must not shape what the approver reads first."""
    declared, _ = split_undeclared(tool.input_schema.document, args.arguments)
    title = ""
    with suppress(BadValue):
        title = render_text(tool.declaration.title or "", {"args": declared}).strip()
    labels = "".join(f" ({system.label})" for system in tool.declaration.systems.values() if system.label)
    return (title or tool_title(tool.name, declared)) + labels


def _member_value(value: Any, name: str) -> Any:
    return value.get(name) if isinstance(value, dict) else None


def _server_tool(tool: WrappedTool, places: Collection[str], *, asks_for_urls: bool) -> ServerTool:
    def check_arguments(arguments: Mapping[str, Any]) -> None:
        try:
            try_requests(tool.declaration, {"args": tool.input_schema.validated(arguments)})
        except BadValue as error:
            raise ValueError(error.reason) from None

    actions = [pair.action for pair in tool.pairs]
    methods = [(step.request or "").partition(" ")[0] for step in tool.declaration.steps]
    return ServerTool(
        name=f"{'query' if tool.is_read else 'propose'}_{tool.declaration.name}_{tool.name}",
        description=tool.declaration.summary,
        schema_at=tool.input_schema.nested_at,
        check=check_arguments,
        read_only=tool.is_read,
        places=tuple(places),
        undeclared=lambda arguments: split_undeclared(tool.input_schema.document, arguments)[1],
        needs_approval=lambda arguments: asks_for_urls and has_url(arguments),
        runs_each_time=tool.runs_each_time or asks_for_urls,
        paths=tool.paths,
        free=tool.free,
        switches_context=tool.switches_context,
        has_location=bool(tool.location and tool.location.value),
        is_mcp=bool(mcp_tools_by_system([tool])),
        has_diff=tool.declaration.current is not None
        or needs_preview(tool.declaration)
        or any(pair.is_guarded for pair in tool.pairs),
        has_undo=_has_undo(tool.declaration) or any(map(_may_be_undone, tool.pairs)),
        deletes=names_deletion(tool.name, *methods, *actions),
        updates_through_pair="update" in actions,
        replaces_text="update" in actions or bool(tool.declaration.current and tool.declaration.current.proposed),
    )


def _may_be_undone(pair: PairTable) -> bool:
    if any(entry.refuse and entry.when is None for entry in pair.undo):
        return False
    return any(entry.is_remote for entry in pair.undo) or (pair.action == "update" and not pair.part)


def _has_undo(declaration: Declaration) -> bool:
    if declaration.undo is not None:
        return any(entry.is_remote for entry in declaration.undo)
    return bool(declaration.steps) and all(step.compensation for step in declaration.steps)


def _name_after_tool(
    compiled: catalog.CatalogEntry, file: WrappedFile, name: str, tool: WrappedTool | None, places: Mapping[str, Place]
) -> catalog.CatalogEntry:
    """Name the intent and its definitions after the tool. `tool` is None if it can no longer be proposed."""
    intent, offered = f"{compiled.name}.{name}", compiled.tool
    assert offered is not None, "every compiled intent has a tool"
    has_key = tool is not None and bool(tool.declaration.key)

    def plan_with_tool_name(proposal: Proposal, sha256: str, previous: PreviousVersion) -> Plan:
        from server.intents.wrapped.refusals import check_call  # only a proposal needs it

        if tool is None or proposal.site not in places:
            raise IntakeRefused("unknown_intent", detail=_TURNED_OFF_MESSAGE)
        planned = compiled.plan(proposal, sha256, previous)
        check_call(file, tool, places[proposal.site].settings, planned.params["arguments"].get("arguments", {}))
        own = {"tool": name, "by_arguments": not has_key, "key_label": f"{name}-{proposal.object_id[-24:-18]}"}
        return replace(planned, params={**planned.params, **own})

    current, *older = (
        replace(each, name=f"{each.name}.{name.upper()}", intent=intent)
        for each in (compiled.definition, *compiled.older)
    )
    proposing = replace(offered, proposal=lambda place, args: replace(offered.proposal(place, args), intent=intent))
    return replace(
        compiled,
        name=intent,
        definition=current,
        older=tuple(older),
        plan=plan_with_tool_name,
        revised_by=compiled.revised_by if has_key else "",
        runs_each_time=tool is not None and tool.runs_each_time,
        tool=replace(proposing, input_schema=tool.input_schema.nested_at("")) if tool else None,
        ports=None,
    )
