"""The catalog of intents and saga definitions that this installation supports.

An `CatalogEntry` pairs a saga definition with a planner: a pure function from a proposal to the frozen parameters that
the steps read. A changed saga gets a new version. Older versions stay in the catalog, because a command finishes on the
version that it started with.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any, Final, Protocol

from execution.core.calls import shown_values
from execution.core.calls.order import WriteOrder
from execution.core.command import Command, SagaState, StepContext, parse_params
from execution.core.definition import APPROVAL_TTL_S, CheckFinding, SagaDefinition, UnsafeDefinition
from execution.core.kinds import kind_of
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans import groups
from execution.core.plans.readiness import Readiness
from execution.policy.risk import NOTHING, RiskMinimum
from execution.ports import Ports
from execution.ports.reads import ReadOperation
from execution.proposal import IntakeRefused, Proposal
from execution.store.connection import Connection

if TYPE_CHECKING:
    from pydantic import BaseModel

    from execution.core.calls.written_values import WrittenValue
    from execution.core.command import StepContext
    from execution.core.draft_state import DraftLookup
    from execution.core.plans.added_steps import AddedStep
    from execution.core.plans.step_copies import ArgumentLimits
    from execution.ports.media import DownloadFailed

NOTHING_DERIVED: Final = {"nothing_derived": True}
"""The `derived` of a plan's stored call that has none, which tells it from a new proposal."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PreviousVersion:
    """The object's newest published version, according to the journal. `version` is 0 if there is none.

    `post_id` and `external_version` come from the last verified write. `generation`, `url`, `slug` and `plan` come from
    the publication. `live` is False after a withdrawal. `steps` lists its successful steps, if they were requested.
    """

    version: int = 0
    generation: str = ""
    post_id: str | None = None
    external_version: str | None = None
    url: str | None = None
    slug: str | None = None
    live: bool = False
    command_id: str | None = None
    plan: Mapping[str, Any] = field(default_factory=dict)
    steps: tuple[str, ...] = ()
    corrected_title: str = ""
    """The title that an editor gave it in place of the plan's. It is loaded with the `steps`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The frozen parameters (JSON values only) and the resources that the saga locks.

    artifacts: content that forward functions read, keyed by `artifact://sha256/<64 hex>`. It is stored before the
    command is acknowledged.
    notes: fixed advisory messages for the proposer.
    target: a hash of the external object, if commands with other keys can change it too.
    erasable: the title and arguments are stored apart from the other parameters, so that they can be erased.
    """

    params: Mapping[str, Any]
    resources: tuple[str, ...]
    not_before_ms: int | None = None
    base_version: str | None = None
    artifacts: Mapping[str, bytes] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    target: str | None = None
    erasable: bool = False
    media_types: Mapping[str, str] = field(default_factory=dict)
    """The types of the `artifacts` that are not HTML."""
    documents: tuple[str, ...] = ()
    """The erasable documents of a plan's calls."""
    objects: tuple[str, ...] = ()
    """Hashes of the external objects that it changes (`execution.core.calls.objects`). Admission fills them in."""
    normal_key: str = ""
    """A hash that the other spellings of the call share, if its tool can tell. No signature or key depends on it."""
    given_files: tuple[str, ...] = ()
    """The hashes of the files that it reads. Its agent must have been given them."""
    derived: Mapping[str, Any] = field(default_factory=dict)
    """JSON values that a later release might derive differently. A plan keeps them with its call, erasably."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """One configured target of an intent, such as a shop: its validated settings, and minimum risk and approvals."""

    settings: Any = None
    least: RiskMinimum = NOTHING


@dataclass(frozen=True, slots=True, kw_only=True)
class IntentTool:
    """An intent's MCP tool. `proposal(place, arguments)` takes an instance of `arguments` and raises IntakeRefused."""

    description: str
    arguments: type[BaseModel]
    proposal: Callable[[str, Any], Proposal]
    input_schema: Mapping[str, Any] | None = None
    """For a wrapped tool, the schema of the server's own arguments."""
    conditions: Mapping[str, str] = field(default_factory=dict)
    """What decides at its turn whether a step runs, by the name of the step or its loop. It is only shown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StatusWording:
    """What status messages call an intent's object and its success. `messages` explains error codes."""

    noun: str
    past: str
    messages: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoOutlook:
    """Whether a call can be undone: `undoable`, `stays` (it is harmless and is left) or `final`, and a note on how."""

    kind: str
    note: str = ""

    @property
    def is_on_request(self) -> bool:
        """Whether it counts as final, although a person can have the earlier values put back."""
        return shown_values.is_on_request(self.note)

    @property
    def is_limited(self) -> bool:
        """Whether it has an undo that may not restore everything. The note says what."""
        return shown_values.is_limited(self.note)


class UndoSupport(Protocol):
    """How a plan undoes an intent's finished commands."""

    def outlook(self, params: Mapping[str, Any], results: Mapping[str, Receipt]) -> UndoOutlook:
        """Judge a call by its frozen plan and its checks' results by gate, which may be missing."""

    def proposal(self, conn: Connection, original: SagaState) -> Proposal:
        """Return the undo. Raises IntakeRefused, with the code `nothing_to_undo` if the command changed nothing."""

    def is_undone(self, conn: Connection, root: Command) -> bool:
        """Whether an undo of the command has succeeded."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CallPreview:
    """What the approver of a plan sees of a call that has no checks to run in advance. Findings end the plan."""

    diff: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)
    warnings: tuple[str, ...] = ()
    findings: tuple[CheckFinding, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupSupport:
    """Lets a built-in intent be a call of a plan. The plan's signature covers its frozen parameters.

    obstacle: `obstacle(params)` says why this call cannot be in a plan, or returns an empty string.
    preview: `preview(ports, proposal, params, now_ms)` reads what it would change.
    needs_person: given the call's own approval subject, says why the plan's approval does not cover it, if so.
    read_ahead: before a preview, gets the parameters of that call and the later ones, to read their objects together.
    is_reproducible: `is_reproducible(proposal, params)` says, without I/O, whether the proposal still gives the frozen
        values. An upgrade can change that.
    name_of: `name_of(params)` is what people call the object, for a plan's title.
    settled_at_turn: the parameters that follow from the plan's earlier calls, and that its signature does not cover.
    compare: `compare(proposal, params)` gives an edit's `fields`, `content`, `replaced_fields` and `replaced_content`,
        or None if it edits no post.
    """

    obstacle: Callable[[Mapping[str, Any]], str]
    preview: Callable[[Ports, Proposal, Mapping[str, Any], int], Awaitable[CallPreview | CannotTell]]
    needs_person: Callable[[Mapping[str, Any]], str | None]
    read_ahead: Callable[[Ports, Sequence[Mapping[str, Any]]], Awaitable[None]] | None = None
    is_reproducible: Callable[[Proposal, Mapping[str, Any]], bool] | None = None
    name_of: Callable[[Mapping[str, Any]], str] | None = None
    settled_at_turn: tuple[str, ...] = ()
    compare: Callable[[Proposal, Mapping[str, Any]], Mapping[str, Any] | None] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RepeatSupport:
    """Makes an identical call a new proposal once its object no longer shows the earlier one.

    shows_write: `shows_write(ports, context)` reads that for a finished step, and returns None if it cannot tell.
    has_key: the call succeeds only once for its business key, so only an undo lets it repeat.
    depends_on_state: what the call does depends on more than its own objects, as with a commit of what is staged.
    after_refusal: a refusal proves that nothing was written, so an agent that has been told of it may propose again.
    """

    shows_write: Callable[[Ports, StepContext], Awaitable[bool | None]] | None
    has_key: bool
    depends_on_state: bool
    after_refusal: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ArticleFacts:
    """What happens to an article, and the values that added steps can send. `obstacle` says why none is sent."""

    occasion: str
    values: Mapping[str, Any]
    obstacle: str = ""


class AddedStepSupport(Protocol):
    """Lets an operator add steps after a built-in intent (`execution.core.plans.added_steps`)."""

    def possible_occasions(self, params: Mapping[str, Any]) -> set[str]:
        """Return the occasions that a frozen plan can turn out to be."""

    async def read_article(
        self, ports: Ports, context: StepContext, source: Mapping[str, Any] | Proposal, wanted: Collection[str]
    ) -> ArticleFacts | CannotTell:
        """Read them for an approval's subject, or for a call of a plan. Costly values are read only if `wanted`."""

    async def read_picture(self, ports: Ports, context: StepContext, url: str) -> bytes | DownloadFailed:
        """Return a picture of the article's text, if it is among its uploads, on its site or on an allowed host."""

    def final_values(self, signed: Mapping[str, Any], pivot: Receipt) -> Mapping[str, Any] | None:
        """Return the signed values as the pivot has settled them, or None if it has left the post hidden."""

    def edited_values(
        self, conn: Connection, sent: Mapping[str, Any], approved: StepContext, later: StepContext
    ) -> dict[str, Any]:
        """Return the final values of the approved command that a later one changes, with their new values."""

    async def read_public_post(self, ports: Ports, newest: StepContext) -> Mapping[str, Any] | CannotTell | None:
        """Return the present fields of the post that this command wrote, or None if readers cannot see it."""

    def values_edited_on_site(
        self,
        conn: Connection,
        sent: Mapping[str, Any],
        approved: StepContext | Mapping[str, Any],
        post: Mapping[str, Any],
    ) -> dict[str, Any]:
        """Like `edited_values`, for the post as it is now. `approved` is a command, or the subject of a step run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AddedStepSettings:
    """The configured steps. `render(templates, scope)` fills in their arguments and raises Unprepared."""

    by_site: Mapping[str, Sequence[AddedStep]] = field(default_factory=dict)
    render: Callable[[Any, Mapping[str, Any]], Any] = lambda templates, scope: templates


def _no_risk_minimum(params: Mapping[str, Any]) -> RiskMinimum:
    """Require nothing beyond the decision."""
    return NOTHING


def _constant_policy_hash(params: Mapping[str, Any]) -> str:
    """Return the policy hash of an intent that no configuration affects."""
    return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class CatalogEntry:
    """Something that can be proposed, with its current saga definition.

    plan: the pure planner, `plan(proposal, content_sha256, previous)`. It raises IntakeRefused for invalid input.
    stored: the arguments that refer to stored artifacts.
    policy: hashes the configuration that affects a plan. If the hash changes, effects wait for reauthorization.
    least: the minimum risk class and number of approvals for a plan.
    older: earlier definitions, kept so that their commands can finish.
    admit: `admit(conn, tenant, params)` checks a plan in the admission transaction and raises IntakeRefused.
    revised_by: the argument that a proposer increases to make a correction. Empty if another system sets versions.
    grant: the intent's name in tokens.
    ports: builds its clients without I/O. Workers put the result in `Ports.intents` and await its `aclose` at exit.
    reads: the read operations that workers run for agents.
    unchecked: names the parts of a plan that a preview cannot check, because only the external system can.
    undo, in_group: what its commands need to be calls of a plan, and to be rolled back there.
    """

    name: str
    operation: str
    system: str
    object_kind: str
    definition: SagaDefinition[Ports]
    plan: Callable[[Proposal, str, PreviousVersion], Plan]
    stored: tuple[str, ...] = ()
    policy: Callable[[Mapping[str, Any]], str] = _constant_policy_hash
    least: Callable[[Mapping[str, Any]], RiskMinimum] = _no_risk_minimum
    older: tuple[SagaDefinition[Ports], ...] = ()
    admit: Callable[[Connection, str, Mapping[str, Any]], None] | None = None
    revised_by: str = ""
    grant: str = ""
    places: Mapping[str, Place] = field(default_factory=dict)
    tool: IntentTool | None = None
    ports: Callable[[], Any] | None = None
    wording: StatusWording | None = None
    reads: tuple[ReadOperation, ...] = ()
    unchecked: Callable[[Mapping[str, Any]], tuple[str, ...]] = lambda params: ()
    undo: UndoSupport | None = None
    runs_each_time: bool = False
    """Whether a plan may make a finished call again without `repeat_of`."""
    takes_pictures: bool = False
    """One of its arguments is an uploaded picture, so a token for it may upload."""
    argument_limits: Callable[[str], Mapping[str, ArgumentLimits]] = lambda place: {}
    """Returns what the system accepts, by argument. An added step fits the article to that."""
    before_update: Callable[[int], CatalogEntry | None] = lambda version: None
    """Returns the entry as it was at that version, if Remit's own update has replaced it. Signed steps stay on it."""
    is_harmless: bool = False
    """Running it twice does no harm, so no other command with the same values can keep it from running."""
    is_exclusive: bool = False
    """Its commands take turns on their target."""
    repeats: RepeatSupport | None = None
    objects: Callable[[Proposal], tuple[str, ...]] = lambda proposal: ()
    """Returns the hashes of the external objects that a proposal changes, as far as they are known."""
    is_recorded_by_system: bool = False
    """The system keeps a record of each write, which no later write or undo removes."""
    in_group: GroupSupport | None = None
    undo_entries: tuple[CatalogEntry, ...] = ()
    """The intents that `undo` proposes, one for each version."""
    readiness: Callable[[Ports, StepContext], Awaitable[Readiness | CannotTell]] | None = None
    """Reads how the write of a successful command is doing. It gets the context of that step."""
    added_steps: Callable[[], AddedStepSupport] | None = None
    """Loads the support for added steps, which most homes never need."""
    normal_key: Callable[[str, Mapping[str, Any]], str] = lambda place, arguments: ""
    """Returns `Plan.normal_key` for the frozen arguments of a stored command."""
    written_values: (
        Callable[[Ports, SagaState, str, bool], Awaitable[Sequence[WrittenValue] | CannotTell | None]] | None
    ) = None
    """`written_values(ports, saga, installation, is_undone)` reads what has become of a command's values, for an audit.
    It returns None if the command has no such read."""
    is_independent: Callable[[SagaState, SagaState], bool] = lambda original, later: False
    """Whether a later command on the same object has left alone everything that the original's undo depends on."""
    learned_warnings: Callable[[Connection, str, Sequence[Mapping[str, Any]]], list[str]] | None = None
    """`learned_warnings(conn, tenant, plans)` warns of these frozen plans from what other commands have recorded."""
    draft_state: Callable[[Ports, StepContext], Awaitable[DraftLookup | CannotTell | None]] | None = None
    """`draft_state(ports, context)` reads what people have done with the draft of a waiting command."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerTool:
    """A tool of a wrapped server, as agents get it.

    schema_at: returns its input schema for use at a JSON pointer of another schema.
    check: raises ValueError if the arguments are invalid.
    undeclared: returns the dotted paths of the arguments that the schema allows but does not declare.
    runs_each_time: the same call is a new command once the previous result was delivered.
    paths, free: the arguments that a rule for similar calls keeps inside a folder, and those that it lets differ.
    is_mcp: it calls an MCP server rather than an HTTP API.
    is_connector: a connector declares it, so its schema is generated from a model.
    has_diff, has_undo: it declares them. A particular call may still lack either.
    """

    name: str
    description: str
    schema_at: Callable[[str], dict[str, Any]]
    check: Callable[[Mapping[str, Any]], None]
    read_only: bool
    places: tuple[str, ...]
    undeclared: Callable[[Mapping[str, Any]], list[str]] = lambda arguments: []
    runs_each_time: bool = False
    paths: tuple[str, ...] = ()
    free: tuple[str, ...] = ()
    is_mcp: bool = False
    is_connector: bool = False
    has_diff: bool = False
    has_undo: bool = False
    switches_context: bool = False
    """It points its server at another connection, context or project."""
    labels: tuple[str, ...] = ()
    """For a connector's write, the arguments that only describe a call."""
    similar_facts: tuple[str, ...] = ()
    """For a connector's write, the facts of its preview that a rule for similar calls keeps."""
    facts_schema: Mapping[str, Any] | None = None
    """For a connector's write, the JSON Schema of its facts. It is empty if the connector does not describe them."""
    ceilings: Callable[[Mapping[str, Any]], Mapping[str, int]] | None = None
    """For a connector's write, the highest values of facts that a call's arguments allow. Raises IntakeRefused."""
    parts: Callable[[str, Mapping[str, Any]], tuple[str, list[dict[str, Any]]]] | None = None
    """`parts(place, arguments)` returns a title, and the arguments of the calls to make. Raises IntakeRefused."""
    has_location: bool = False
    """It acts on the page that is open in a browser, whose URL is not among its arguments."""
    deletes: bool = False
    """Its name, its HTTP method or a pair says that it deletes something."""
    updates_through_pair: bool = False
    """Its updates are shown and undone only as far as a paired read shows the object."""
    replaces_text: bool = False
    """It sets a value that Remit reads first, and that can be a long text."""
    needs_approval: Callable[[Mapping[str, Any]], bool] = lambda arguments: False
    """For a read, whether a call with these arguments is a proposal of the intent with the same name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolServer:
    """A wrapped server or a connector. Its intents and reads share one grant and the clients that `ports` builds."""

    grant: str
    systems: tuple[str, ...]
    intents: tuple[CatalogEntry, ...]
    reads: tuple[ReadOperation, ...]
    tools: Mapping[str, ServerTool]
    ports: Callable[[], Any]
    write_order: WriteOrder = WriteOrder.PER_AGENT
    instructions: str = ""
    off: tuple[str, ...] = ()
    """The tools that agents do not get."""
    targets: Mapping[str, str] = field(default_factory=dict)
    """For a connector, what each place is connected to."""
    has_session: bool = False
    """It is an MCP server, and may remember something between a worker's calls."""
    is_local: bool = False
    """Each worker starts a process of the server."""
    hides_home: bool = False
    """It runs so that it cannot read or change Remit's home."""
    takes_files: bool = False
    """Its tools use the files that an agent is given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeferredIntent:
    """An intent that the home does not offer. `load` imports it once something needs it, such as an old command.

    The other fields repeat what the catalog must know before that.
    """

    name: str
    definition: str
    version: int
    """The newest version. Every earlier one exists too."""
    systems: frozenset[str]
    approval_ttl_s: float
    deadline_s: float
    load: Callable[[], CatalogEntry]


def _refuse_group_without_calls(proposal: Proposal, sha256: str, previous: PreviousVersion) -> Plan:
    raise IntakeRefused("invalid_arguments", field="calls", detail="Only the agent that made a plan can repeat it.")


def _group_entry(intents: Mapping[str, CatalogEntry], deferred: Collection[DeferredIntent]) -> CatalogEntry:
    """Return the entry of plans, which are as strict as their strictest call. Admission freezes their calls."""

    def strictest(params: Mapping[str, Any]) -> RiskMinimum:
        known = [
            intents[call["intent"]].least(dict.fromkeys(("place", "site", "service"), call["site"]))
            for call in params["calls"]
            if call["intent"] in intents
        ]
        return max(known, key=lambda each: (each.risk == "high", each.approvers_min), default=NOTHING)

    limited = (*(intent.definition for intent in intents.values()), *deferred)
    limits: dict[str, Any] = {
        name: min((getattr(each, name) for each in limited), default=default)
        for name, default in (("approval_ttl_s", APPROVAL_TTL_S), ("deadline_s", 7 * 86_400.0))
    }
    return CatalogEntry(
        name=groups.GROUP_INTENT,
        operation=groups.DEFINITION.operation,
        system="remit",
        object_kind=groups.GROUP_KIND,
        definition=replace(groups.DEFINITION, **limits),
        plan=_refuse_group_without_calls,
        least=strictest,
        wording=StatusWording(noun="plan", past="completed"),
    )


class _Intents(dict[str, CatalogEntry]):
    """Intents by name. Undos and deferred intents are found too, but are not listed, because nobody offers them."""

    def __init__(self, listed: Mapping[str, CatalogEntry], deferred: Iterable[DeferredIntent] = ()) -> None:
        super().__init__(listed)
        self.undos = {undo.name: undo for intent in listed.values() for undo in intent.undo_entries}
        self._loaders = {intent.name: cache(intent.load) for intent in deferred}

    def __contains__(self, name: object) -> bool:
        return super().__contains__(name) or name in self.undos or name in self._loaders

    def __missing__(self, name: str) -> CatalogEntry:
        return self._loaders[name]() if name in self._loaders else self.undos[name]

    def get(self, name: str, default: Any = None) -> CatalogEntry | Any:
        return self[name] if name in self else default


class Catalog:
    """Definitions by (name, version) and intents by name. Raises UnsafeDefinition when two share name and version.

    `site_intents` are the grants, apart from publishing, that write to a WordPress site.
    `parent_systems` has the system that a grant works on, if that is another one.
    """

    def __init__(
        self,
        intents: Iterable[CatalogEntry],
        servers: Collection[ToolServer] = (),
        deferred: Collection[DeferredIntent] = (),
        site_intents: Collection[str] = (),
        parent_systems: Mapping[str, str] | None = None,
    ) -> None:
        self._parent_systems = parent_systems or {}
        self._site_intents = site_intents
        self.added_steps = AddedStepSettings()  # they are checked against the intents, so they are set afterwards
        self.servers = {server.grant: server for server in servers}
        listed = (*intents, *(intent for server in servers for intent in server.intents))
        self.intents = known = _Intents({intent.name: intent for intent in listed}, deferred)
        self.deferred = {intent.definition: intent for intent in deferred}
        self.intents[groups.GROUP_INTENT] = _group_entry(self.intents, deferred)
        self.reads = {(intent.grant, read.name): read for intent in self.intents.values() for read in intent.reads}
        self.reads |= {(server.grant, read.name): read for server in servers for read in server.reads}
        for (grant, name), read in self.reads.items():
            if freezes := self.site_freezes(grant):
                self.reads[grant, name] = replace(read, site_freezes=freezes)
        every = [
            made for intent in (*known.values(), *known.undos.values()) for made in (*intent.older, intent.definition)
        ]
        self._definitions = {(definition.name, definition.version): definition for definition in every}
        later = [(each.definition, version) for each in deferred for version in range(1, each.version + 1)]
        self._known = frozenset((*self._definitions, *later))
        if len(self._known) < len(every) + len(later):
            raise UnsafeDefinition(
                "two different definitions share a name and version; give the changed one a version of its own"
            )
        if any(intent.name != intent.definition.intent for intent in self.intents.values()):
            raise UnsafeDefinition("an intent and its definition must use one name")
        for intent in self.intents.values():
            if intent.definition.takes_down and not kind_of(intent.object_kind).can_be_withdrawn:
                raise UnsafeDefinition(f"{intent.object_kind} cannot be withdrawn (see execution.core.kinds)")

    @property
    def known_definitions(self) -> frozenset[tuple[str, int]]:
        """The definitions that this process can execute."""
        return self._known

    def all_intents(self) -> list[CatalogEntry]:
        """Return the listed intents and the deferred ones, which this loads."""
        return [*(self.intents[intent.name] for intent in self.deferred.values()), *self.intents.values()]

    def newest_versions(self) -> dict[str, int]:
        """Return the version of each intent's current definition, without loading any."""
        deferred = {intent.name: intent.version for intent in self.deferred.values()}
        return deferred | {name: intent.definition.version for name, intent in self.intents.items()}

    def find(self, name: str, version: int) -> SagaDefinition[Ports] | None:
        """The definition, None when this process does not have it."""
        if (deferred := self.deferred.get(name)) is None:
            return self._definitions.get((name, version))
        intent = self.intents[deferred.name]
        return next((each for each in (*intent.older, intent.definition) if each.version == version), None)

    def find_or_newest(self, name: str, version: int) -> SagaDefinition[Ports] | None:
        """Return the definition, or its newest version. That is enough to describe a command, but not to run it."""
        newest = max((number for known, number in self._known if known == name), default=version)
        return self.find(name, version) or self.find(name, newest)

    @property
    def systems(self) -> frozenset[str]:
        """The external systems that some definition writes to, and those of wrapped servers."""
        definitions = self._definitions.values()
        written = frozenset(action.system for definition in definitions for action in definition.actions)
        return written.union(
            *(server.systems for server in self.servers.values()),
            *(intent.systems for intent in self.deferred.values()),
        )

    def site_freezes(self, grant: str) -> tuple[str, ...]:
        """Return the scopes that stop a grant's commands and reads because it works on a site or another system."""
        if grant in self._parent_systems:
            return (f"freeze:system:{self._parent_systems[grant]}",)
        return ("freeze:system:wordpress",) if grant in self._site_intents else ()

    def policy_hash(self, root: Command) -> str:
        """Hash the part of this process's configuration that affects the command."""
        intent = self._intent_of_command(root)
        return "" if intent is None else intent.policy(parse_params(root.params)["plan"])

    def risk_minimum(self, root: Command) -> RiskMinimum:
        """Return the minimum risk class and approvals that the configuration requires for the command."""
        intent = self._intent_of_command(root)
        return NOTHING if intent is None else intent.least(parse_params(root.params)["plan"])

    def write_order(self, root: Command) -> WriteOrder:
        """Return which other commands the command's writes wait for. Only those of wrapped servers wait."""
        server = self.servers.get(root.object_kind)
        return WriteOrder.PARALLEL if server is None else server.write_order

    def is_independent(self, original: SagaState, later: SagaState) -> bool:
        """See `CatalogEntry.is_independent`."""
        intent = self._intent_of_command(original.root)
        return intent is not None and intent.is_independent(original, later)

    def is_exclusive(self, root: Command) -> bool:
        """Whether the command locks its target. The intent's newest version decides that for all of its commands."""
        definition = self.find_or_newest(root.command_type, root.definition_version)
        return definition is not None and self.intents[definition.intent].is_exclusive

    def is_harmless(self, command_type: str) -> bool:
        """Whether commands of this type have only harmless steps, as a purge does."""
        intent = self.intents.get(f"propose_{command_type.lower()}")
        return intent is not None and intent.is_harmless

    def step_conditions(self, root: Command) -> Mapping[str, str]:
        """Return the `conditions` of a command's tool, unless the command runs an earlier version."""
        intent = self._intent_of_command(root)
        if intent is None or intent.tool is None or intent.definition.version != root.definition_version:
            return {}
        return intent.tool.conditions

    def server_tool(self, intent: CatalogEntry) -> ServerTool | None:
        """Return the wrapped tool that the intent calls, if it is still offered."""
        server = self.servers.get(intent.grant)
        return None if server is None else server.tools.get(intent.name.partition(".")[2])

    def _intent_of_command(self, root: Command) -> CatalogEntry | None:
        definition = self.find(root.command_type, root.definition_version)
        return None if definition is None else self.intents.get(definition.intent)

    def definition(self, name: str, version: int) -> SagaDefinition[Ports]:
        """The definition; KeyError when this process does not have it (the command is left to one that does)."""
        if (found := self.find(name, version)) is None:
            raise KeyError((name, version))
        return found
