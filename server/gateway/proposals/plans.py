"""The tool `propose_plan`. Each call is validated by its own tool and authorized as if it were proposed alone."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import accumulate
from typing import Annotated, Any, Final

from pydantic import Field, ValidationError

from capabilities.details import Details
from execution.admission.groups import group_proposal
from execution.core.plans.groups import CALLS_MAX
from execution.core.plans.references import Reference
from execution.proposal import GroupCall, IntakeRefused
from server.gateway.arguments import (
    Preview,
    RepeatOf,
    StrictArguments,
    WaitSeconds,
    decode_as_schema_type,
    explain_validation_error,
    normalize_arguments,
    with_proposal_options,
)
from server.gateway.callers import Caller
from server.gateway.errors import GatewayRefused, about_call, intake_refusal, standard_refusal
from server.gateway.gateway import AuthorizedProposal, Gateway
from server.gateway.offers import ProposeTool
from server.gateway.requests import ListedCall, PlanCall, ProposalCall
from server.gateway.texts.tool_texts import PROPOSE, PROVISION, ToolText
from server.gateway.wrapped import WrappedProposeTool

NAME: Final = "propose_plan"
USES_MAX: Final = 10
_BUILT_IN_NAMES: Final = frozenset({PROPOSE.name, PROVISION.name})
_DESCRIPTION: Final = """\
Use this for every job that needs two or more writes, instead of calling propose_* tools one by one. The user approves \
once. The calls then run in order, once each, and if one fails, those before it are undone where possible. \
If approval rules cover every call, nobody is asked, and finished calls stay after a failure.
Read what you need first, then list all the writes. Each call names another propose_* tool and gives that tool's own \
arguments. A later call can work on what an earlier one creates or moves.
Example: {"title": "Archive the March notes", "calls": [{"tool": "TOOL", "arguments": {...}}, {"tool": ...}]}"""
_INSTRUCTIONS: Final = """
For two or more writes, read what you need, then send them all in one call of {name}: the user approves once."""
_SCHEMA: Final[Mapping[str, Any]] = {
    "type": "object",
    "properties": {
        "title": {"type": "string", "description": "What the whole job does, in one line for the user."},
        "calls": {
            "type": "array",
            "minItems": 1,
            "maxItems": CALLS_MAX,
            "items": {
                "type": "object",
                "properties": {
                    "tool": {"type": "string", "description": "The full name of a propose_* tool."},
                    "arguments": {
                        "type": "object",
                        "additionalProperties": True,  # otherwise a host's strict mode would allow no arguments
                        "description": "Its arguments. If it has an `arguments` object, only what goes in there.",
                    },
                    "place": {"type": "string", "description": "Only if the tool needs it."},
                    "revision": {"type": "integer", "description": "Only if the tool has it."},
                    "repeat_of": {"type": "string", "description": "Only if a refusal asks for it."},
                    "use": {
                        "type": "array",
                        "description": "Values from earlier results, such as a new ID. Each replaces a sample value "
                        'that you put in `arguments`: [{"call": 1, "from": "/number", "into": "/issue_number"}]',
                        "items": {
                            "type": "object",
                            "properties": {
                                "call": {"type": "integer", "description": "The earlier call. The first is 1."},
                                "from": {"type": "string", "description": "JSON pointer into its result."},
                                "into": {"type": "string", "description": "JSON pointer into `arguments`."},
                            },
                            "required": ["call", "from", "into"],
                        },
                    },
                },
                "required": ["tool", "arguments"],
            },
        },
        "repeat_of": {
            "type": "string",
            "description": "Only to run an identical, finished plan again: its command_id.",
        },
        "preview": {"type": "boolean", "description": "Dry run."},
        "wait_seconds": {"type": "integer", "description": "How long to wait for the result."},
    },
    "required": ["title", "calls"],
    "additionalProperties": False,
}
_Pointer = Annotated[str, Field(max_length=256, pattern=r"^(/.*)?$")]


class _Options(StrictArguments):
    title: str = Field(min_length=1, max_length=200)
    calls: list[Any]
    repeat_of: RepeatOf = None
    preview: Preview = False
    wait_seconds: WaitSeconds = 3


class _Use(StrictArguments):
    call: int
    source: _Pointer = Field(alias="from")
    into: _Pointer


class _Call(StrictArguments):
    tool: str = Field(max_length=200)
    arguments: dict[str, Any] = Field(default_factory=dict)
    place: Any = None
    revision: Any = None
    repeat_of: Any = None
    use: list[_Use] = Field(default_factory=list, max_length=USES_MAX)


def plan_offers(offers: Sequence[ProposeTool]) -> tuple[ProposeTool, ...]:
    """Return `propose_plan`, unless the home has only the built-in tools. An intent named `plan` keeps its name."""
    tools = {offer.text.name: offer for offer in offers}
    if tools.keys() <= _BUILT_IN_NAMES:
        return ()
    text = ToolText(
        name="remit_" * (NAME in tools) + NAME,
        title="Propose several writes as one plan",
        description=_DESCRIPTION,
        input_schema=_SCHEMA,
        output_schema={"type": "object"},
        read_only=False,
        idempotent=True,
        granted_by=partial(_allows_any, [each.text for each in offers if each.text.name not in _BUILT_IN_NAMES]),
    )
    return (PlanTool(text, partial(_normalize, tools), partial(_plan_request, tools)),)


class PlanTool(ProposeTool):
    """The tool `propose_plan`."""

    __slots__ = ()

    @property
    def instructions(self) -> str:
        """What the server's instructions say about it."""
        return _INSTRUCTIONS.format(name=self.text.name)


def _allows_any(texts: Sequence[ToolText], details: Details) -> bool:
    actions = {detail.intent.action for detail in details}
    return any(text.granted_by(details) if text.granted_by else text.name in actions for text in texts)


async def authorize_plan(gateway: Gateway, plan: PlanCall, caller: Caller) -> AuthorizedProposal:
    """Check each call against one and the same token. Raises GatewayRefused."""
    capability = await gateway.identify_caller(caller, NAME, "")
    calls = []
    size = 0
    for position, call in enumerate(plan.calls, start=1):
        with _refusing_call(position):
            admitted = await gateway.authorize_identified(call.proposal, capability)
        own = GroupCall(tool=call.tool, proposal=admitted.proposal, proposer=admitted.proposer, uses=call.uses)
        calls.append(replace(own, continues=call.continues))
        size += admitted.content_bytes
    try:
        proposal, proposer = group_proposal(plan.title, calls, plan.repeat_of)
    except IntakeRefused as error:
        raise await gateway.refuse(intake_refusal(error), capability, NAME, "") from None
    return AuthorizedProposal(
        proposal=proposal, proposer=proposer, capability=capability, content_bytes=size, target=proposal.object_id
    )


@contextmanager
def _refusing_call(position: int) -> Iterator[None]:
    try:
        yield
    except GatewayRefused as error:
        raise GatewayRefused(about_call(error.refusal, position)) from None


def _normalize(tools: Mapping[str, ProposeTool], given: Mapping[str, Any]) -> dict[str, Any]:
    """Some hosts send arrays and objects as JSON text. They are decoded here, so that they are scanned for tokens."""
    options = normalize_arguments(_Options, {name: value for name, value in given.items() if name != "calls"})
    calls = decode_as_schema_type(given.get("calls"), "array")
    if isinstance(calls, list) and len(calls) <= CALLS_MAX:
        calls = [_normalize_call(tools, call) for call in calls]
    return options if calls is None else {**options, "calls": calls}


def _normalize_call(tools: Mapping[str, ProposeTool], given: Any) -> Any:
    call = decode_as_schema_type(given, "object")
    if not isinstance(call, dict):
        return call
    types = {"arguments": "object", "use": "array", "revision": "integer"}
    call = {
        name: decode_as_schema_type(each, types.get(name, "")) for name, each in call.items() if each not in (None, "")
    }
    offer, own = _tool_named(tools, str(call.get("tool"))), call.get("arguments")
    if offer is None or isinstance(offer, WrappedProposeTool) or not isinstance(own, dict):
        return call
    return {**call, "arguments": dict(offer.normalize(own))}


def _plan_request(tools: Mapping[str, ProposeTool], given: Mapping[str, Any]) -> PlanCall:
    try:
        options = _Options.model_validate(given)
    except ValidationError as error:
        raise GatewayRefused(explain_validation_error(error, with_proposal_options(_SCHEMA["properties"]))) from None
    if not 1 <= (count := len(options.calls)) <= CALLS_MAX:
        fix = f"A plan has 1 to {CALLS_MAX} calls. Split a longer job into several plans."
        code = "limit_exceeded" if count else "invalid_argument"
        raise GatewayRefused(standard_refusal(code, field="calls", fix=fix, limit=CALLS_MAX, actual=count))
    calls = []
    for position, each in enumerate(options.calls, start=1):
        with _refusing_call(position):
            calls.append(_parse_call(tools, each))
    return PlanCall(
        title=options.title,
        calls=_joined(calls),
        repeat_of=options.repeat_of,
        wait_s=options.wait_seconds,
        preview=options.preview,
    )


def _joined(calls: Sequence[Sequence[ListedCall]]) -> tuple[ListedCall, ...]:
    """Put the parts of all calls in one list. A reference to a call with several parts means its last part."""
    ends = dict(enumerate(accumulate(map(len, calls)), start=1))
    return tuple(
        replace(part, uses=tuple(replace(use, call=ends.get(use.call, 0)) for use in part.uses))
        for parts in calls
        for part in parts
    )


def _parse_call(tools: Mapping[str, ProposeTool], given: Any) -> Sequence[ListedCall]:
    if not isinstance(given, dict):
        raise GatewayRefused(
            standard_refusal("invalid_argument", fix="It must be an object with `tool` and `arguments`.")
        )
    try:
        call = _Call.model_validate(given)
    except ValidationError as error:
        properties = _SCHEMA["properties"]["calls"]["items"]["properties"]
        raise GatewayRefused(explain_validation_error(error, properties)) from None
    offer = _find_tool(tools, call.tool)
    options = call.model_dump(include={"place", "revision", "repeat_of"}, exclude_none=True)
    is_nested = _is_whole_call(offer, call.arguments)
    own = {"arguments": call.arguments} if isinstance(offer, WrappedProposeTool) and not is_nested else call.arguments
    request = offer.request(offer.normalize({**options, **own}))
    assert isinstance(request, ProposalCall | PlanCall), "a plan cannot name the tool for undos"
    if request.preview:
        fix = "A single call cannot be a dry run. Set `preview` on the plan."
        raise GatewayRefused(standard_refusal("invalid_argument", field="preview", fix=fix))
    if isinstance(request, PlanCall):
        if call.use or call.repeat_of:
            fix = "This call changes several objects, so it cannot have `use` or `repeat_of`. Make one call for each."
            raise GatewayRefused(standard_refusal("invalid_argument", field="use", fix=fix))
        return request.calls
    uses = tuple(
        Reference(call=use.call, source=use.source, target=use.into.removeprefix("/arguments" * is_nested))
        for use in call.use
    )
    return [ListedCall(tool=offer.text.name, proposal=request.proposal, uses=uses)]


def _is_whole_call(offer: ProposeTool, arguments: Mapping[str, Any]) -> bool:
    """Whether a wrapped tool's values are nested once more, exactly as in a call of that tool."""
    if not isinstance(offer, WrappedProposeTool) or not isinstance(arguments.get("arguments"), dict):
        return False
    properties = offer.text.input_schema["properties"]
    return arguments.keys() <= properties.keys() and "arguments" not in properties["arguments"].get("properties", {})


def _tool_named(tools: Mapping[str, ProposeTool], name: str) -> ProposeTool | None:
    """A host may show the tools with a prefix of its own, as in mcp__remit__propose_refund."""
    return tools.get(name) or tools.get(name[max(name.find("propose_"), 0) :]) or tools.get(f"propose_{name}")


def _find_tool(tools: Mapping[str, ProposeTool], name: str) -> ProposeTool:
    if offer := _tool_named(tools, name):
        return offer
    if "query_" in name:
        fix = "A plan holds only writes. Call query_* tools before you propose it."
    elif name.endswith((NAME, "propose_undo")):
        fix = "A plan cannot contain another plan or an undo."
    else:
        fix = "`tool` must be the name of a propose_* tool in your tool list."
    raise GatewayRefused(standard_refusal("unknown_tool", field="tool", fix=fix))
