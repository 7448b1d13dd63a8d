"""The types that describe a connector: several reads and previewed writes on one connection to a system."""

# `inspect.signature` evaluates annotations, and public classes here name types that are imported only for mypy.
from __future__ import annotations

from collections.abc import Callable, Mapping, MutableMapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import TYPE_CHECKING, Any, Final, Literal

from pydantic import BaseModel

from execution.core.calls.batches import Progress
from execution.core.calls.changes import ChangeList
from execution.core.calls.choices import Choice
from execution.core.calls.findings import Finding
from execution.core.plans.readiness import Startup
from execution.intents.model import Context, DefinitionError, Result

if TYPE_CHECKING:  # only previews need it
    from execution.core.calls.footprint import Footprint
    from execution.core.stale_reads.replacements import Replacements
    from execution.intents.connectors.given_files import GivenFiles

Fact = str | int | Sequence[str]
STATE_BYTES_MAX: Final = 65_536
MEMO_CHARS_MAX: Final = 4_000_000
WRITE_TIMEOUT_S_MAX: Final = 3_600
_Function = Callable[[Any], Any]
_NAME_CHARS_MAX: Final = 24


@dataclass(frozen=True, kw_only=True)
class Done:
    """A finished write, as its undo sees it.

    Attributes:
        key: The write's `call.key`.
        approved: The `state` of its preview.
        saved: What its `save` returned.
        result: What its `apply` or `lookup` returned, without `output`.
    """

    key: str
    approved: Any
    saved: Any
    result: Result


@dataclass(frozen=True, kw_only=True)
class Call[ArgsT, ClientT](Context[ArgsT, ClientT]):
    """The argument of a connector's functions. It is a `Context` with more attributes.

    In an undo, `args` are those of the original write, and `key` is the undo's own. A read has no `key`.

    Attributes:
        approved: The `state` of the approved preview. None in a preview.
        saved: What `save` returned before the write was first sent. It is None if a restore of the journal lost it.
        original: In an undo, the write that it reverses.
        planned: Lets the previews of a plan, or of a plan's undo, account for the calls before them. They share this
            mapping, and each records in it what its call will leave. It is empty for a single call.
        write_key: The `key` of the write, also in its preview. After a restore of the journal, a new command can get
            the key of a lost one, so a system that records keys should record `command_id` with them.
        undo_key: The `key` of the write's undo.
        is_undoable: False if the approver was told that the write cannot be undone.
        progress: In a write in batches, the `progress` of the latest `Batch` that Remit has recorded.
        memo: The `memo` of the preview that the approver sees, also if that was a plan's. It is None in that preview
            itself, and empty if it left none.
        timeout_s: In `apply`, how long Remit waits for it. The write must not begin to take effect after that time.
        files: The files that the agent was given. A write has them only if it declares `files`.
        plan_id: The ID of the plan that the call belongs to, or an empty string. A client may share reads under it.
        stage: Why a preview runs. All calls of a plan are previewed for the "proposal", for each "review" of its page,
            and at its "start" after the approval. A call is previewed by itself at its "turn", and again just before
            its "write", which is also the stage of every other function. That last preview must miss no change.
        put_back: In an undo's preview, the names of the `choices` that the approver wants put back. It is None unless
            the approver has asked for this preview, so keep them in the `memo`.
        part: In an undo, the names of the only rows that it is asked to put back. See `Undo.in_parts`.
    """

    approved: Any = None
    saved: Any = None
    original: Done | None = None
    planned: MutableMapping[str, Any] = field(default_factory=dict, repr=False)
    write_key: str = ""
    undo_key: str = ""
    is_undoable: bool = True
    progress: Progress | None = None
    memo: Mapping[str, str] | None = field(default=None, repr=False)
    timeout_s: float = 60.0
    files: GivenFiles | None = field(default=None, repr=False)
    plan_id: str = ""
    stage: Literal["proposal", "review", "start", "turn", "write"] = "write"
    put_back: frozenset[str] | None = None
    part: tuple[str, ...] = ()


@dataclass(frozen=True)
class Preview:
    """What a write will do, as read from the system now. The approver sees it and signs it.

    Args:
        changes: The objects that change. If one is `irreversible`, the write cannot be undone.
        state: JSON of at most 64 KiB that pins what is approved, such as a digest of the objects before and after. Two
            previews with equal states count as the same. `apply` gets it as `call.approved`.
        facts: What approval rules can test, such as `{"tables": ["customer"], "rows": 1}`.
        warning: Says what the write may do that `changes` cannot show. It is shown first, and no rule approves.
        is_provisional: In a plan, an earlier call may change what this one does in a way that is not known yet. If the
            state differs at the call's turn, a person is asked again. A state that is a mapping may omit the keys that
            are not known yet, and the approval then covers any value of those.
        startup: Set it if the write starts something that takes time to become ready. It needs `readiness`.
        former_state: If the connector has changed how it computes `state`, what it would have computed before. Commands
            that were approved with that state still run, and `apply` then gets it as `call.approved`.
        state_parts: If `state` is one digest, digests of its parts. A provisional preview can then give the parts that
            it knows as its `state`.
        in_batches: `apply` makes the write piece by piece; see `Batch`. The preview is not repeated, so `state` must
            hold limits that each batch enforces. It needs a `warning`, and cannot be part of a plan.
        memo: Texts that later previews of the call and its `apply` get as `call.memo`, such as the time of this one.
            They are signed and can be erased, but are neither shown nor compared. The limit is 4 million characters.
        difference: In a later preview, a sentence that says what has changed. The agent gets it if the state differs.
        timeout_s: How long the write may need, judging by what the preview measured; at most an hour. If that exceeds
            the write's own `timeout_s`, Remit journals it as the deadline, and `apply` gets it as `call.timeout_s`.
        undo_limits: Sentences on what an undo will or may fail to restore. The page and the agent's status then do not
            say that the write can be undone. They must not quote the system's content.
        footprint: The fields that the write reads and sets. With it, a write that other commands have outdated is
            previewed again instead of failing. It is not needed at the stage "write".
        replacements: Returns the values that the write changes. With it, a write is refused if one that it replaces
            has changed since the agent read it. Remit calls it only for the previews that it compares with reads.
        has_lasting_harm: A `caution` of its changes names harm that an undo does not repair, such as access that
            someone can use in the meantime. No rule approves.
        findings: Warnings with a kind and a count, which pages rank and plans add up. Their texts join `warning`.
        cumulative_effects: A text for each effect that adds up if the write is made again, such as "add 5 to the
            credit of customer 1". No rule approves a call without a request ID that shares one with a write that the
            same agent made within a day. Remit stores only digests. They are not needed at the stage "write".
        if_cut: Set it if the approver must see every value whole. Where the page would cut one, the call is refused
            with this advice for the agent.
        choices: In an undo, what the system changes by itself. If `apply` meets such a change that the page did not
            show, it rolls back and raises `Rejected("choice_needed")`. Remit then previews the undo and asks again.
        title: Replaces the write's `title`, for example to give the name of an object whose ID the call has. Agents and
            alerts get it too.
        if_unchanged: Set it if nobody should be asked to approve a call without changes. Its proposal is then refused
            with `nothing_to_change` and this message. A plan is refused only if that holds for all its calls.
    """

    changes: ChangeList
    _: KW_ONLY
    state: Any
    facts: Mapping[str, Fact] = field(default_factory=dict)
    warning: str = ""
    is_provisional: bool = False
    startup: Startup | None = None
    former_state: Any = None
    state_parts: Mapping[str, str] | None = None
    in_batches: bool = False
    memo: Mapping[str, str] = field(default_factory=dict, repr=False)
    difference: str = ""
    timeout_s: float = 0.0
    undo_limits: str = ""
    footprint: Footprint | None = field(default=None, repr=False)
    replacements: Callable[[], Replacements] | None = field(default=None, repr=False, compare=False)
    has_lasting_harm: bool = False
    findings: Sequence[Finding] = ()
    cumulative_effects: Sequence[str] = field(default=(), repr=False)
    if_cut: str = ""
    choices: Sequence[Choice] = field(default=(), repr=False)
    title: str = ""
    if_unchanged: str = ""

    def __post_init__(self) -> None:
        added = [each.text for each in self.findings if each.is_warning and each.text not in self.warning]
        if added:
            object.__setattr__(self, "warning", " ".join([self.warning, *added]).strip())


@dataclass(frozen=True)
class Batch:
    """What `apply` and `lookup` return while a write in batches is unfinished. The last batch returns a `Result`.

    Remit checks the approval, freezes and cancellations, and then calls `apply` again. The system must count the
    batches together with their effects. If it has more than `call.progress` says, `apply` must only report them.
    If the last result of an undo has a count under `left_for_later` in its data, the undo can be requested again.
    A last result with a count under `skipped` is not verified, and its command ends with the code `skipped_some`.

    Args:
        result: The write's result if it is stopped now. Only its `output` may contain the system's content.
        progress: How far the write has come.
    """

    result: Result
    progress: Progress


@dataclass(frozen=True)
class Incomplete:
    """What a `lookup` returns if the write took effect, but a request that must follow it is missing.

    Args:
        result: The write's result.
        missing: A sentence for the status, in case `complete` does not succeed. It must not quote the system's content.
    """

    result: Result
    missing: str


@dataclass(frozen=True, kw_only=True)
class ConditionalWrite:
    """The options that a write and its undo share. `Undo` documents them."""

    preview: _Function
    apply: _Function
    lookup: _Function
    save: _Function | None = None
    readiness: _Function | None = None
    timeout_s: float = 60.0
    max_run_s: float | None = None
    complete: _Function | None = None
    holds_secret: _Function | None = None


@dataclass(frozen=True, kw_only=True)
class Undo(ConditionalWrite):
    """Reverses a `Write`, which takes the same options. Each function takes a `Call`, and may be async.

    Any of them can raise `Rejected` with a message for the agent, or `Unavailable` while the system is down.

    Args:
        preview: Returns a `Preview`, and must not write. Remit runs it again just before the write, and stops unless
            the state is the approved one. In an undo, it raises `Rejected("changed_since")` after someone's change.
            It may run until `engine.preview_ceiling_s` while it makes progress or the connector's `check` passes. It
            can raise `Rejected("too_large_to_preview")` sooner, with its own advice.
        apply: Makes the write and returns a `Result`. The system itself must refuse the write unless the objects are
            still as approved, and must not apply it twice, because it is sent again if `lookup` finds nothing.
            Exceptions other than `Rejected`, `Unavailable` and `Conflict` leave the outcome unknown. If the system
            stored other values than the approved ones, name their fields in the result's data as `stored_differently`.
        lookup: Runs after an unknown outcome. Returns the `Result` if the write took effect, and None if it can be sent
            again. Raises `Conflict` if only a person can tell. Returns `Incomplete` if the write took effect, but a
            request that must follow it is missing, and `Pending()` while the system is still running it.
        complete: Sends that request, and returns nothing. It runs even after the approval has expired or the agent was
            revoked, so it must not create an object or change an approved value. It may run more than once, and must do
            nothing if the object is gone. The write's `Result` is `call.results[call.step]`.
        save: Runs just before `apply`, and returns JSON of at most 1 MiB. That is stored before anything is sent, and
            is kept for the undo until it expires or is erased. It is not run again after an unknown outcome.
        holds_secret: Returns whether `call.saved` contains a secret. The value is then stored encrypted, with the
            key that the workers share.
        readiness: Returns a `Readiness`, and must not write. Workers run it from time to time for a day after the
            write, and a plan runs it while it waits. The write's `Result` is `call.results[call.step]`.
        timeout_s: How long to wait for `apply`.
        max_run_s: A limit, enforced by the system, on how long after `timeout_s` the write can still take effect.
            Without it, an operator decides about a lost write that the system refuses when it is sent again.
        written_values: Only an undo takes this. It tells `remit audit` what has become of the original write, as a
            list of `WrittenValue`, and must neither write nor lock. It raises `Rejected` if it cannot tell. Without
            it, the audit runs `preview`, and learns only whether something has changed.
        in_parts: Only an undo takes this. It can be asked for some rows, which it gets as `call.part`. The system must
            record them with their effect, and later undos must leave them out. The result's data says under
            `remaining` how many rows are left, and the write counts as undone once that is 0.
    """

    written_values: _Function | None = None
    in_parts: bool = False


@dataclass(frozen=True)
class Write(ConditionalWrite):
    """The tool `propose_SYSTEM_NAME`. It takes the options of `Undo`, which documents its functions, and these:

    Args:
        name: A lower-case identifier.
        summary: What it does, for agents.
        arguments: The pydantic model of the tool's arguments.
        title: Takes the arguments and the settings, and returns a heading for the approver.
        undo: Reverses the write. Without it, the write is a plan's point of no return.
        parts: Takes the arguments and returns those of several calls, which then run as one plan. It must not do I/O.
        labels: Arguments that only describe the call, such as a title. Calls that differ only in them are one command.
        is_idempotent: The call sets a state, instead of adding to it. An identical call is then a new proposal once
            its preview shows a change again. It may be a function of the arguments.
        still_shows: Decides that in place of the preview. It takes the finished write's `Call`, with its `saved` value.
            It returns True if the system still shows the write, and False if the call would now set the same values
            on the same objects again. After None, an identical call is a duplicate unless it has `repeat_of`.
        similar: The facts that a rule for similar calls keeps. It keeps texts, and takes numbers as upper limits. All
            other facts may differ. Rules are never erased, so these facts must not hold personal data.
        facts: A pydantic model that describes the facts of its previews, so that mistakes in a rule are refused.
        dry_run: Like `preview`, but its result goes to an agent that asks for a preview and may read the system. So it
            must show only what the connector's reads would. It runs as a read, and its `Call` has no keys. The dry runs
            of a plan share `call.planned`.
        files: Takes the arguments, and returns the `ref` of each `GivenFile` that the call reads. Remit refuses the
            call unless its agent was given them, keeps them until it ends, and erases them with it.
        normal_form: Takes the arguments and the settings, and returns a JSON value that all spellings of one call
            share. It must not do I/O. Such calls stay separate commands, but a new request ID no more gets one of
            them past an approval rule than it does an identical call.
        ceilings: Takes the arguments, and returns the highest value that they allow for each fact that is a number and
            may differ between runs. A rule from such a call (`remit rule add --from`) allows zero up to that value.
    """

    name: str
    _: KW_ONLY
    summary: str
    arguments: type[BaseModel]
    title: Callable[[Any, Any], str]
    undo: Undo | None = None
    parts: Callable[[Any], Sequence[BaseModel]] | None = None
    labels: tuple[str, ...] = ()
    is_idempotent: bool | Callable[[Any], bool] = False
    similar: tuple[str, ...] = ()
    facts: type[BaseModel] | None = None
    still_shows: _Function | None = None
    dry_run: _Function | None = None
    files: Callable[[Any], Sequence[str]] | None = None
    normal_form: Callable[[Any, Any], Any] | None = None
    ceilings: Callable[[Any], Mapping[str, int]] | None = None


@dataclass(frozen=True)
class Read:
    """The tool `query_SYSTEM_NAME`. It needs no approval, so the system itself should keep it from writing.

    Args:
        name: A lower-case identifier.
        run: Takes a `Call` and returns JSON, text or an `Export`. Raises `Rejected` or `Unavailable` with a message for
            the agent. Remit completes `remit wrap NAME` in that message, and in a result's text under `unreadable`.
        summary: What it returns, for agents.
        arguments: The pydantic model of the tool's arguments.
        is_export: Takes the arguments, and says whether `run` will return an `Export`. A worker runs such calls one
            at a time, to limit its memory.
    """

    name: str
    run: _Function
    _: KW_ONLY
    summary: str
    arguments: type[BaseModel]
    is_export: Callable[[Any], bool] | None = None


@dataclass(frozen=True, kw_only=True)
class Followed:
    """What a connector's `follow` returns.

    Args:
        changes: A sentence for each recent change of what agents can reach, by a stable ID. Remit records each ID once
            on the Activity page.
        obstacle: What the connector cannot follow by itself. It becomes the system's condition.
        fix: What a person should do about that.
        is_outage: The obstacle is that the system cannot be reached, which can end without anyone's help.
        held: A sentence on each thing that agents do not get until a person decides, by a stable ID. The console asks
            an administrator, and the connector's `decide` gets the answer.
    """

    changes: Mapping[str, str] = field(default_factory=dict)
    obstacle: str = ""
    fix: str = ""
    is_outage: bool = False
    held: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Connector:
    """A kind of system that Remit speaks to itself. `[intent.NAME]` in remit.toml makes one of them the system NAME.

    Args:
        settings: The pydantic model of `[intent.NAME.PLACE]`. Use `Secret` for credentials. The keys in its class
            variable `FROM_SYSTEM` come from the section that `for_system` names. Its validators get a context with the
            `home`, the name of the `system`, its `for_system`, and its `companions`: by connector, the systems whose
            `for_system` names this one.
        connect: Takes the settings and returns `call.client`, as for an `Intent`. All tools share that client.
        tools: Its reads and writes. A read and a write may have the same name.
        target: Takes the settings and names the system for approvers, such as `database shop on db.example.com`.
        check: Takes the client, and raises `Rejected` or `Unavailable` if the system cannot be used. It may return a
            list of `Rejected` as warnings.
        diagnose: Takes the client, and returns a list with a `Rejected` for each problem that `remit doctor` should
            warn of. Unlike `check`, nothing else runs it, so it may take a minute.
        instructions: Advice for agents that applies to all of its tools.
        takes_files: Its tools use `call.files`, so people and bots can hand files to its agents.
        version: Change it when unfinished commands must not run the new code.
        is_read_only: Takes the settings. If it is true for all of a system's places, the writes are not offered.
        takes_turns: Each agent's writes run one at a time, in the order proposed. Turn it off if one write may have to
            end what another waits for.
        find_tables: Takes the client and the names in a limit on tables, and returns a mapping for each name. It has
            the `label` that previews use, or else a list of `similar` names. `reach` may list the other tables that
            its triggers write, and `unknown` sentences on triggers whose writes are not known.
        clear_expired: Takes the client and a number of days, and removes the older copies that writes have kept in the
            system for their undo. A worker runs it every six hours. No unfinished command needs such a copy.
        follow: Takes the client, and adapts to changes of the system, such as a new schema. Each worker runs it every
            20 seconds. It returns a `Followed`, or None if it could not look.
        decide: Takes the client, an ID from `Followed.held`, and whether a person has allowed it. Each worker runs it
            for as long as its `follow` lists that ID.
        is_recorded: Lets the audit notice a write or an undo that a restore of the system has lost. It takes the
            client, the `Result` and the time in milliseconds at which the command finished, and returns whether the
            system still has its record of that write. It raises `Conflict` if the system can no longer tell.
        readable_changes: Lets agents ask for the old and new values of earlier commands. It runs as a read, whose
            `call.args` is a list of `Change` as approvers saw them. For each it returns None, or a `Change` with only
            what the connector's reads would show now. Agents get its `name`, `identifiers`, `before` and `after`.

    Raises:
        DefinitionError: The connector is invalid.
    """

    settings: type[BaseModel]
    connect: Callable[[Any], object]
    tools: Sequence[Read | Write]
    target: Callable[[Any], str]
    check: Callable[[Any], object] | None = None
    instructions: str = ""
    version: int | str = 1
    takes_files: bool = False
    diagnose: Callable[[Any], object] | None = None
    is_read_only: Callable[[Any], bool] = lambda settings: False
    takes_turns: bool = True
    find_tables: Callable[[Any, list[str]], object] | None = None
    clear_expired: Callable[[Any, int], object] | None = None
    follow: Callable[[Any], object] | None = None
    decide: Callable[[Any, str, bool], object] | None = None
    is_recorded: Callable[[Any, Result, int], object] | None = None
    readable_changes: _Function | None = None

    def __post_init__(self) -> None:
        if not self.tools or len(self.reads) + len(self.writes) != len(self.tools):
            raise DefinitionError("A connector needs a list of remit.Read and remit.Write as its tools.")
        for tools in (self.reads, self.writes):
            _validate_names([tool.name for tool in tools])
        models: list[object] = [self.settings, *(tool.arguments for tool in self.tools)]
        for model in models:
            if not (isinstance(model, type) and issubclass(model, BaseModel)):
                raise DefinitionError("A connector's settings and its tools' arguments must be pydantic models.")
        for write in self.writes:
            _validate_facts(write)

    @property
    def reads(self) -> list[Read]:
        """Its read tools."""
        return self._tools_of(Read)

    @property
    def writes(self) -> list[Write]:
        """Its write tools."""
        return self._tools_of(Write)

    def _tools_of[T](self, kind: type[T]) -> list[T]:
        return [tool for tool in self.tools if isinstance(tool, kind)]


def with_setup_name(message: str, system: str) -> str:
    """Complete a connector's advice to run setup. The rest of the message may quote the system, and stays as it is."""
    return message.replace("`remit wrap NAME", f"`remit wrap {system}")


def _validate_facts(write: Write) -> None:
    model: object = write.facts
    if model is None:
        return
    if not (isinstance(model, type) and issubclass(model, BaseModel)):
        raise DefinitionError(f'The facts of "{write.name}" must be described by a pydantic model.')
    if unknown := [name for name in write.similar if name not in model.model_fields]:
        raise DefinitionError(f'"{write.name}" has "{unknown[0]}" in `similar`, but not in its `facts`.')


def _validate_names(names: Sequence[str]) -> None:
    for name in names:
        if not (name.isascii() and name.isidentifier() and name.islower() and len(name) <= _NAME_CHARS_MAX):
            raise DefinitionError(
                f"Tool name {name!r} must have 1 to {_NAME_CHARS_MAX} characters from a-z, 0-9 and _."
            )
        if names.count(name) > 1:
            raise DefinitionError(f'The connector has two tools named "{name}". Rename one.')
