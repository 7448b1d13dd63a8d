"""The types that describe an intent. Each validates itself, so an unsafe intent fails when its module is imported."""

# `inspect.signature` evaluates annotations, and public classes here name types that are imported only for mypy.
from __future__ import annotations

import json
import math
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, Literal, get_args

from pydantic import BaseModel, GetCoreSchemaHandler

from _remit.error_codes import ErrorCode
from execution.core.calls.read_back import NOTICE
from execution.core.decisions.outage import CONDITION_CODES
from execution.core.events import canonical
from execution.core.outcomes import IN_PROGRESS, FailureClass, Receipt, Unprepared
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy

if TYPE_CHECKING:
    from execution.ports.artifacts import Artifacts

RESULT_BYTES_MAX: Final = 16_384
_LONE_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")
KEY_LIFETIME_S: Final = 23 * 3_600.0
"""Just below the 24 hours for which many APIs keep an idempotency key."""
_ITEMS_MAX: Final = 200
"""Each item is a step, and the work for one step grows with the number of steps in its command."""
REVISION: Final = "revision"
RESERVED_ARGUMENTS: Final = frozenset({"place", "wait_seconds", "preview", "repeat_of", "capability_token"})


class DefinitionError(ValueError):
    """An intent is invalid or could not be run safely. The message says how to fix it."""


class ResultTooLarge(ValueError):
    """A `Result` exceeds `RESULT_BYTES_MAX`."""


class Rejected(Unprepared):
    """Raise from an action when the system refused the request and changed nothing.

    `code` is a short, fixed identifier such as `card_expired`. `message` is the system's explanation. Operators and
    the proposing agent get an excerpt of it, without the intent's secrets and marked as untrusted.
    """

    def __init__(self, code: str = "rejected", message: str = "") -> None:
        super().__init__(FailureClass.BUSINESS, _valid_error_code(code, "rejected"), message=message)


class Conflict(Unprepared):
    """Raise from an action or lookup when someone else created or changed the object. Remit opens a review."""

    def __init__(self, code: str = ErrorCode.CONFLICT, message: str = "") -> None:
        super().__init__(FailureClass.CONFLICT, _valid_error_code(code, ErrorCode.CONFLICT), message=message)


class Unavailable(Unprepared):
    """Raise when the request was certainly not applied and may work later, as after HTTP 429. Remit retries it.

    Never raise this for a timeout or a dropped connection: that request may have been applied.

    Args:
        retry_after_s: How long the system asked all callers to wait.
        message: The system's explanation. Agents get it marked as untrusted.
        condition: What is wrong. With `login_refused` or `changed`, Remit asks a person to act at once.
        cause: A connector's own sentence about it, for agents, the inbox, alerts and `remit doctor`. It must not quote
            the system.
        fix: What a person should do. Remit replaces the word NAME with the system's name.
    """

    def __init__(
        self,
        *,
        retry_after_s: float | None = None,
        message: str = "",
        condition: Literal["slow", "unreachable", "login_refused", "changed"] = "slow",
        cause: str = "",
        fix: str = "",
    ) -> None:
        if condition not in CONDITION_CODES:
            raise DefinitionError(f"condition must be one of {', '.join(CONDITION_CODES)}, not {condition!r}.")
        super().__init__(FailureClass.TRANSIENT, CONDITION_CODES[condition], retry_after_s, message=message or cause)
        self.condition = condition
        self.cause = cause
        self.fix = fix


class InProgress(Unprepared):
    """Raise from an idempotent action when an earlier request with the same key is still running, as after HTTP 409.

    Remit sends the request again later, without using up the step's attempts.
    """

    def __init__(self) -> None:
        super().__init__(FailureClass.UNKNOWN, IN_PROGRESS)


def _valid_error_code(code: object, default: str) -> str:
    return code.lower() if isinstance(code, str) and re.fullmatch(r"[\w.-]{1,64}", code, re.ASCII) else default


class Secret:
    """A credential in a settings model. The field `api_key` is set with `api_key_file` or `api_key_env` in remit.toml.

    In tests, pass the value itself: `Secret("test-key")`.
    """

    def __init__(self, value: str | Callable[[], str]) -> None:
        self._value = value

    def get(self) -> str:
        """Read the current value."""
        return self._value if isinstance(self._value, str) else self._value()

    async def renew(self, refused: str) -> bool:
        """Call this when the system has refused a value. Returns whether `get` now has another one to try.

        If the secret's file is a script, it is run again first.
        """
        renew = getattr(self._value, "renew", None)
        if renew is not None and self.get() == refused:
            await renew()
        return self.get() != refused

    def __repr__(self) -> str:
        return "Secret(...)"

    @classmethod
    def __get_pydantic_core_schema__(cls, source: Any, handler: GetCoreSchemaHandler) -> Any:
        return {"type": "is-instance", "cls": cls}


def secret_fields(model: type[BaseModel] | None) -> tuple[str, ...]:
    """Return the names of a settings model's `Secret` and `Secret | None` fields."""
    fields = {} if model is None else model.model_fields
    return tuple(name for name, info in fields.items() if Secret in (info.annotation, *get_args(info.annotation)))


@dataclass(frozen=True)
class Result:
    """What a step created or a check read. It is stored in the journal, so it must not contain secrets.

    The proposing agent gets the results of steps in the command's status.

    Args:
        id: The system's ID for the object.
        url: Where a person can see it.
        version: The system's version or ETag of it.
        data: JSON values for later steps. These four fields together are limited to 16 KiB.
        output: A JSON value for the agent only, such as a tool's whole response. It is cut at 64 KiB.
        notice: Sentences about the outcome that the person should know. They are added to `say_to_user`, so they must
            not quote the system's content. They count towards the 16 KiB.
    """

    id: str
    _: KW_ONLY
    url: str = ""
    version: str = ""
    data: Mapping[str, Any] = field(default_factory=dict)
    output: Any = None
    notice: str = ""

    def receipt(self) -> Receipt:
        """Convert to the engine's form. Raises ValueError or TypeError if it is too large or is not JSON."""
        notice = {NOTICE: str(self.notice)} if self.notice else {}
        text = canonical([str(self.id), str(self.url), str(self.version), dict(self.data) | notice])
        # A system that cuts a text in UTF-16 can return half an emoji, which no journal can store.
        text = _LONE_SURROGATE.sub("\N{REPLACEMENT CHARACTER}", text)
        if len(text.encode()) > RESULT_BYTES_MAX:
            raise ResultTooLarge(f"a Result is limited to {RESULT_BYTES_MAX} bytes")
        resource_id, url, version, data = json.loads(text)
        return Receipt(resource_id=resource_id, reference=url, version=version, data=data, output=self.output)

    @classmethod
    def of(cls, receipt: Receipt) -> Result:
        """Convert from the engine's form."""
        data = deepcopy(dict(receipt.data)) if receipt.data else {}  # each step converts every earlier result
        return cls(
            receipt.resource_id, url=receipt.reference, version=receipt.version, data=data, output=receipt.output
        )


def _no_loops(step: str) -> list[Result]:
    raise LookupError(f'"{step}" is not a step with for_each')


@dataclass(frozen=True, kw_only=True)
class Context[ArgsT, ClientT]:
    """The argument of every action, lookup and check. Annotate it as `Context[YourArguments, YourClient]`.

    Attributes:
        args: The proposal's validated arguments.
        client: What the intent's `connect` returned.
        settings: The validated section `[intent.NAME.PLACE]`.
        place: The name of that section, such as `eu` or `staging`.
        step: The name of the running step or check. The compensation of `hold` is `undo_hold`.
        key: 24 letters and digits that identify this effect on every attempt. Store it in the object so that the lookup
            can find it, or send it as the idempotency key. A compensation has its own key.
        key_of: Returns another step's key, given its name.
        results: The results of finished steps and checks, by name. A skipped step has none.
        item: In a step with `for_each`, the item that it runs for. There, `results` and `key_of` give the result and
            key for the same item if you name a step that repeats over the same list.
        results_of: Returns the results of a step with `for_each` as a list, given its name. Skipped items have none.
        command_id: The ID that the agent and operators see.
        attempt: 1 for the first attempt.
        accepted_at_ms: When the proposal was accepted. Unlike the clock, it is the same on every attempt.
        approved_at_ms: When the command was approved, or None. It is the same on every attempt of a step.
        expected_version: The version that an operator rebased on or, in a compensation, that its step left.
        failed_sagas: The names of the nested sagas that the command continues without.
        is_resend: Whether an earlier attempt of this step may have taken effect or still be running.
        artifacts: Remit's store of files, such as uploaded pictures.
        sent_digests: The `request_digest` of each earlier attempt of this step.
    """

    args: ArgsT
    client: ClientT = field(repr=False)
    settings: Any
    place: str
    step: str
    key: str
    key_of: Callable[[str], str]
    results: Mapping[str, Result]
    command_id: str
    attempt: int = 1
    accepted_at_ms: int = 0
    approved_at_ms: int | None = None
    expected_version: str | None = None
    failed_sagas: frozenset[str] = frozenset()
    is_resend: bool = False
    sent_digests: tuple[str, ...] = ()
    artifacts: Artifacts | None = field(default=None, repr=False)
    item: Any = None
    results_of: Callable[[str], list[Result]] = field(default=_no_loops, repr=False)


Function = Callable[[Context[Any, Any]], object]


class Effect(StrEnum):
    """How a step recovers. Steps run in this order."""

    COMPENSABLE = "COMPENSABLE"
    """Its compensation offsets it if the command fails before the pivot."""
    PIVOT = "PIVOT"
    """The point of no return. Once it has succeeded, nothing is compensated."""
    RETRYABLE = "RETRYABLE"
    """Follows the pivot and is retried on its own. A harmless step can also precede the pivot."""
    IRREVERSIBLE = "IRREVERSIBLE"
    """Runs last, like an email. If it follows the pivot, it is never resent automatically after a lost response."""


@dataclass(frozen=True, kw_only=True)
class Operation:
    """The options that steps and compensations share. `Step` documents them."""

    prepare: Callable[[Context[Any, Any]], Prepared | Awaitable[Prepared]] | None = None
    lookup: Function | None = None
    idempotent: bool = False
    max_run_s: float | None = None
    lag_s: float | None = None
    timeout_s: float = 20.0
    retry: RetryPolicy = RetryPolicy()
    expects_version: bool = False
    key_lifetime_s: float = KEY_LIFETIME_S
    probe: Function | None = None

    def _validate(self, where: str, action: Function | None) -> None:
        _require_valid_definition(
            (action is None) != (self.prepare is None), f"{where} needs either an action or prepare=, not both."
        )
        functions = {"action": action, "prepare": self.prepare, "lookup": self.lookup, "probe": self.probe}
        for name, function in functions.items():
            _require_valid_definition(
                callable(function) or function is None, f"{where}: {name} must be a function of one Context."
            )
        _require_valid_definition(0 < self.timeout_s <= 300, f"{where}: timeout_s must be above 0 and at most 300.")
        _require_valid_definition(self.key_lifetime_s > 0, f"{where}: key_lifetime_s must be above 0.")
        for name, seconds in (("max_run_s", self.max_run_s), ("lag_s", self.lag_s)):
            _require_valid_definition(0 <= (seconds or 0) <= 86_400, f"{where}: {name} must be between 0 and 86400.")
        _require_valid_definition(
            self.prepare is None or self.max_run_s is None,
            f"{where}: a prepared request declares its own bounds. Move max_run_s to its Bounds.",
        )


@dataclass(frozen=True)
class Compensation(Operation):
    """The action that offsets a step. It takes the options of `Step` from `prepare` to `expects_version`.

    Its lookup reports whether the *compensation* has happened, for example whether the order is cancelled.
    """

    action: Function | None = None

    def __post_init__(self) -> None:
        self._validate("A compensation", self.action)


@dataclass(frozen=True)
class Step(Operation):
    """One write to an external system. Its functions take a `Context`, and run in a thread unless they are async.

    Args:
        name: A lower-case identifier, unique in the intent.
        action: Makes the write. Returns a `Result`, an ID, anything with an `id`, or None. Raises `Rejected`,
            `Unavailable` or `Conflict` if nothing changed. Any other exception means that the outcome is unknown.
        prepare: Replaces `action` for adapters that control the connection. Returns a `Prepared` request.
        lookup: Finds the effect. Returns None, False or an empty list if it is absent; otherwise True, what the action
            would return, or a list of matches. Without a lookup, success is "accepted" instead of "verified".
            For work that finishes later, a match can also be `Pending` or `Failed`.
        idempotent: The system applies a request once per `ctx.key`, so it is resent after a lost response.
        key_lifetime_s: How long the system remembers that key. After that, only the lookup or an operator can allow a
            resend. The default is 23 hours. Use `math.inf` if the request is idempotent by nature.
        probe: A harmless read that returns False or raises while the system is down. After a write to the system was
            lost, a step that has no lookup and is not idempotent is held back until its probe passes.
        max_run_s: An enforced limit on how long after `timeout_s` the call can still take effect. If the lookup finds
            nothing after that, the request is resent. Without it, an operator decides.
        lag_s: How long the lookup can miss a finished write. The default for an action is 5.
        timeout_s: How long to wait for the action.
        retry: The number of attempts and the backoff between them.
        expects_version: The write honours `ctx.expected_version`, so an operator may rebase it after a conflict.
        effect: Inferred if omitted. The first step that has no compensation and is not harmless is the pivot.
        compensation: Offsets the step if the command fails before its pivot.
        when: Takes the arguments and returns whether the step runs.
        run_if: Takes a `Context` when the step's turn comes, and returns True to run it or False to skip it. Use it
            for a condition on `ctx.results`. The decision is journaled and never made again. If it raises, or reads a
            result that is unknown, a review opens. The pivot cannot have one. Approvers see the first line of its
            docstring, or else its name.
        for_each: The name of a list argument. The step runs once for each item, in order, with the item as `ctx.item`.
            Each item is a step with its own key and compensation, named `NAME_1`, `NAME_2` and so on. If the loop is
            the pivot only because it comes last, its last item is the pivot and is named `NAME_last`. To run
            several steps for one item before the next, use `Loop`.
        max_items: The longest list that `for_each` takes, at most 200. A proposal with a longer one is refused.
        on_rejected: Whether a rejection fails the command or opens a review. After the pivot it always opens one.
        on_exhausted: The same, for when the attempts are used up.
        system: Steps that name the same system share a rate limit and circuit breaker. Defaults to the intent's name.
        summary: What the step does, for the approver. Defaults to the first line of the action's docstring.
        manual: What an operator should check if the outcome is unknown.
        harmless: Its effect may happen twice, and may stay if the command fails, as with a cache purge. It is resent
            after a lost response and needs no compensation. An intent with only such steps runs for each request.
        lookup_needs_result: The lookup follows the ID that the action returned, in `ctx.results[ctx.step]`, as for a
            job. It runs only after a response, so an operator decides about a lost one unless the step is idempotent.
        lasting: Set it to False if the effect disappears in normal use, so that the audit does not report that.
        waits: The action changes nothing, and the lookup waits for an earlier step's object. What the lookup finds is
            therefore not reported as an object that was already there.

    Raises:
        DefinitionError: The options contradict each other.
    """

    name: str
    action: Function | None = None
    _: KW_ONLY
    effect: Effect | None = None
    compensation: Compensation | None = None
    when: Callable[[Any], bool | Awaitable[bool]] | None = None
    on_rejected: Literal["compensate", "review"] = "compensate"
    on_exhausted: Literal["compensate", "review"] = "compensate"
    system: str = ""
    summary: str = ""
    manual: str = ""
    harmless: bool = False
    lookup_needs_result: bool = False
    lasting: bool = True
    run_if: Function | None = None
    for_each: str | None = None
    max_items: int | None = None
    waits: bool = False

    def __post_init__(self) -> None:
        if self.harmless:
            object.__setattr__(self, "idempotent", True)
            object.__setattr__(self, "key_lifetime_s", math.inf)
        where = f'Step "{self.name}"'
        _require_name("Step", self.name, 56)
        self._validate(where, self.action)
        self._validate_flow(where)
        _require_valid_definition(self.effect in (None, *Effect), f"{where}: effect must be a member of remit.Effect.")
        _require_valid_definition(
            isinstance(self.compensation, Compensation | None),
            f"{where}: write compensation=remit.Compensation(function, lookup=...).",
        )
        _require_valid_definition(
            self.effect is None or (self.effect == Effect.COMPENSABLE) == (self.compensation is not None),
            f"{where}: COMPENSABLE steps need a compensation, and other steps cannot have one.",
        )
        _require_valid_definition(
            not (self.harmless and (self.compensation or self.effect == Effect.IRREVERSIBLE)),
            f"{where}: a harmless step is resent and never compensated. Remove its compensation or effect.",
        )
        _require_valid_definition(
            not (self.idempotent and self.effect == Effect.IRREVERSIBLE),
            f"{where}: an IRREVERSIBLE step is never resent. Make it RETRYABLE or remove idempotent.",
        )
        _require_valid_definition(
            {self.on_rejected, self.on_exhausted} <= {"compensate", "review"},
            f'{where}: on_rejected and on_exhausted must be "compensate" or "review".',
        )
        _require_valid_definition(
            re.fullmatch(r"[a-z0-9_-]{0,64}", self.system), f"{where}: system may contain a-z, 0-9, _ and -."
        )

    def _validate_flow(self, where: str) -> None:
        _require_valid_definition(
            self.run_if is None or callable(self.run_if), f"{where}: run_if must be a function of one Context."
        )
        if self.for_each is None:
            _require_valid_definition(self.max_items is None, f"{where}: max_items needs for_each. Add or remove one.")
            return
        _require_valid_definition(
            isinstance(self.for_each, str), f'{where}: for_each must name a list argument, as in for_each="lines".'
        )
        _require_valid_definition(
            type(self.max_items) is int and 1 <= self.max_items <= _ITEMS_MAX,
            f"{where}: for_each needs the length of the longest list. Set max_items to at most {_ITEMS_MAX}.",
        )


@dataclass(frozen=True)
class Loop:
    """Several steps that run for each item of a list. All of them finish for one item before the next item starts.

    Use it in place of a step. Its steps get the item and are named as with `Step.for_each`.

    Args:
        steps: The steps for one item, in order. Apart from harmless ones, either all have a compensation or none has.
        for_each: The name of a list argument.
        max_items: The longest list that it takes. Multiplied by the number of steps, it must not exceed 200.

    Example:
        >>> Loop([drain, upgrade, restore], for_each="nodes", max_items=20)
    """

    steps: Sequence[Step]
    _: KW_ONLY
    for_each: str
    max_items: int

    def __post_init__(self) -> None:
        _require_steps("A loop", self.steps)
        _require_valid_definition(
            all(isinstance(step, Step) for step in self.steps), "A loop cannot contain a saga or another loop."
        )
        _require_valid_definition(self.for_each, 'A loop needs the name of a list argument, as in for_each="nodes".')
        for step in self.steps:
            _require_valid_definition(
                step.for_each is None, f'In a loop, step "{step.name}" cannot repeat by itself. Remove its for_each.'
            )
        first = self._repeated_steps[0]  # building these steps validates for_each and max_items
        items_max = _ITEMS_MAX // len(self.steps)
        _require_valid_definition(
            self.max_items <= items_max,
            f'The loop of step "{first.name}" would have {self.max_items * len(self.steps)} steps, and at most '
            f"{_ITEMS_MAX} are allowed. Set max_items to at most {items_max}.",
        )
        self._validate_compensations()

    @cached_property
    def _repeated_steps(self) -> tuple[Step, ...]:
        return tuple(replace(step, for_each=self.for_each, max_items=self.max_items) for step in self.steps)

    def _validate_compensations(self) -> None:
        compensated = [step.name for step in self.steps if step.compensation]
        final = [step.name for step in self.steps if not _may_precede_pivot(step)]
        if compensated and final:
            raise DefinitionError(
                f'In a loop, step "{compensated[0]}" has a compensation and "{final[0]}" has none. Once "{final[0]}" '
                "has run for the first item nothing is rolled back, so that compensation would never run for the "
                "other items. Give each step of the loop a compensation, or none of them."
            )


@dataclass(frozen=True)
class Saga:
    """A nested saga: steps that succeed or fail together. Use it in place of a step.

    If one of its steps fails, its finished steps are compensated in reverse and then `on_failure` applies. If the
    parent fails later, it compensates them.

    Args:
        name: A lower-case identifier. It and its steps' names must be unique in the intent.
        steps: Steps, loops and further nested sagas.
        on_failure: "fail" fails the parent, "continue" goes on without this saga, and "ask" opens a review. It may be a
            function that takes the settings and returns one of these. Unless it is "fail", every step needs a
            compensation and must come before the pivot.
        when: Takes the arguments and returns whether the saga runs.

    Example:
        >>> Saga("shipping", [create_shipment, book_pickup], on_failure="ask")
    """

    name: str
    steps: Sequence[Step | Loop | Saga]
    _: KW_ONLY
    on_failure: Literal["fail", "continue", "ask"] | Callable[[Any], str] = "fail"
    when: Callable[[Any], bool | Awaitable[bool]] | None = None

    def __post_init__(self) -> None:
        where = f'Saga "{self.name}"'
        _require_name("Saga", self.name, 56)
        _require_steps(where, self.steps)
        _require_valid_definition(
            callable(self.on_failure) or self.on_failure in ("fail", "continue", "ask"),
            f'{where}: on_failure must be "fail", "continue" or "ask".',
        )

    def _validate_effects(self, steps: Sequence[Step], effects: Mapping[str, Effect]) -> None:
        for step in steps:
            problem = f'Saga "{self.name}": step "{step.name}" is {effects[step.name]}'
            _require_valid_definition(
                self.on_failure == "fail" or effects[step.name] is Effect.COMPENSABLE,
                f"{problem}, so the saga cannot be rolled back on its own. Give each of its steps a compensation and "
                'put the pivot after it, or use on_failure="fail".',
            )
            _require_valid_definition(
                self.when is None or effects[step.name] is not Effect.PIVOT,
                f"{problem} and always runs. Remove the saga's condition.",
            )


def _walk_steps(parts: Sequence[Step | Loop | Saga]) -> Iterator[Step | Saga]:
    for part in parts:
        if isinstance(part, Loop):
            yield from part._repeated_steps
            continue
        yield part
        if isinstance(part, Saga):
            yield from _walk_steps(part.steps)


@dataclass(frozen=True)
class Check:
    """A read-only precondition, tested before the approval and again before each write up to the pivot.

    Args:
        name: The error code if it fails, such as `not_paid`.
        test: Returns True or False. It may return a `Result` instead of True. The approver sees that result, steps read
            it as `ctx.results[name]`, and the check fails if it later differs.
        message: Explains a failure to the agent and operators.
        on_failure: Whether a failure before the approval ends the command or opens a review.
        until: The last step that it is tested for. Use it if that step itself makes the condition false. In a loop,
            it is tested until the first item has run.
    """

    name: str
    test: Function
    _: KW_ONLY
    message: str = ""
    on_failure: Literal["fail", "review"] = "fail"
    until: str | None = None

    def __post_init__(self) -> None:
        _require_name("Check", self.name, 31)
        _require_valid_definition(callable(self.test), f'Check "{self.name}": test must be a function of one Context.')
        _require_valid_definition(
            self.on_failure in ("fail", "review"), f'Check "{self.name}": on_failure must be "fail" or "review".'
        )


@dataclass(frozen=True)
class Intent:
    """Something that agents can propose with the tool `propose_NAME`. It needs an approval before its first write.

    Args:
        name: A lower-case identifier. Tokens and remit.toml use it too.
        summary: What it does, for agents and approvers.
        arguments: The pydantic model of the tool's arguments.
        key: The argument or arguments that identify the business object, or a function of the arguments that returns
            its ID. Proposals with the same key are one command. If every step is harmless, it only names the command
            and may be empty.
        steps: The writes, loops and nested sagas, in order.
        checks: The preconditions.
        settings: The pydantic model of `[intent.NAME.PLACE]` in remit.toml. Use `Secret` for credentials.
        connect: Takes the settings and returns `ctx.client`. A worker calls it on first use and after a secret changes,
            and calls the client's `aclose` or `close` when it stops. Concurrent commands share the client.
        object_version: An integer argument that versions the object. Without it a key succeeds once unless it is
            repeated deliberately, and the tool has a `revision` argument for proposing other values.
        title: Takes the arguments and returns a heading for the approver.
        noun: What status messages call the object.
        past: What they call success, such as "refunded".
        messages: Sentences that explain its error codes, by code.
        version: Change it when unfinished commands must not run the new code.
        older: Earlier versions of the intent, on which their unfinished commands finish.
        target: Names the object that is changed, if `key` identifies only the request. It has the same forms as `key`.
            A later command on the same target replaces the earlier one, which is then neither live nor audited.
        target_kind: Intents with the same value share their targets. Defaults to the intent's name.
        exclusive: Two of its commands never work on one `target` at once, and neither does an undo. An approved command
            waits before its first write until the earlier one has ended. Changing this keeps the intent's version.
        erasable: Store the arguments, title and results so that `remit artifact erase COMMAND` can erase them.
        plain_key: Keep the key readable in the object ID of an erasable intent. Otherwise that ID is a hash.

    Raises:
        DefinitionError: The intent is invalid or its steps are in an unsafe order.

    Example:
        >>> Intent("ticket", summary="Open a ticket", arguments=Ticket, key="alert_id", steps=[Step("open", create)])
    """

    name: str
    _: KW_ONLY
    summary: str
    arguments: type[BaseModel]
    key: str | tuple[str, ...] | Callable[[Any], str]
    steps: Sequence[Step | Loop | Saga]
    checks: Sequence[Check] = ()
    settings: type[BaseModel] | None = None
    connect: Callable[[Any], object] | None = None
    object_version: str | None = None
    title: Callable[[Any], str] | None = None
    noun: str = ""
    past: str = "completed"
    messages: Mapping[str, str] = field(default_factory=dict)
    version: int | str = 1
    older: Sequence[Intent] = ()
    target: str | tuple[str, ...] | Callable[[Any], str] = ()
    target_kind: str = ""
    erasable: bool = False
    plain_key: bool = False
    exclusive: bool = False

    def __post_init__(self) -> None:
        where = f'Intent "{self.name}"'
        _require_name("Intent", self.name, 31)
        _require_valid_definition(self.summary.strip(), f"{where} needs a summary.")
        _require_steps(where, self.steps)
        self._validate_arguments(where)
        self._validate_loops(where)
        self._validate_steps(where)
        versions = [each.version for each in (self, *self.older)]
        _require_valid_definition(
            len(set(versions)) == len(versions), f"{where}: give it and each older intent a different version."
        )
        _require_valid_definition(
            all(each.name == self.name and not each.older for each in self.older),
            f"{where}: older intents must have the same name, and only the newest lists them.",
        )

    @property
    def all_steps(self) -> tuple[Step, ...]:
        """Every step in order, including those of nested sagas. A loop has one for each possible item."""
        return self._all_steps

    @cached_property
    def _all_steps(self) -> tuple[Step, ...]:
        return self._steps_in(self.steps)

    def _steps_in(self, parts: Sequence[Step | Loop | Saga]) -> tuple[Step, ...]:
        declared = [part for part in _walk_steps(self.steps) if isinstance(part, Step)]
        final_pivot = declared[-1] if all(map(_may_precede_pivot, declared)) else None
        steps: list[Step] = []
        for part in parts:
            if isinstance(part, Saga):
                steps += self._steps_in(part.steps)
            elif isinstance(part, Step) and part.for_each is None:
                steps.append(part)
            else:
                repeated = [_item_steps(step, ends_in_pivot=step is final_pivot) for step in repeated_steps(part)]
                for steps_of_item in zip(*repeated, strict=True):
                    steps += steps_of_item
        return tuple(steps)

    @property
    def is_harmless(self) -> bool:
        """Whether every step is harmless, so that each request may run."""
        return all(step.harmless for step in self.all_steps)

    @property
    def effects(self) -> dict[str, Effect]:
        """Each step's effect class by name, as declared or inferred. Exactly one step is the pivot."""
        return dict(self._effects)

    @cached_property
    def _effects(self) -> dict[str, Effect]:
        steps = self.all_steps
        pivot = next((index for index, step in enumerate(steps) if not _may_precede_pivot(step)), len(steps) - 1)
        effects = {step.name: Effect.RETRYABLE if step.harmless else Effect.COMPENSABLE for step in steps[:pivot]}
        effects[steps[pivot].name] = Effect.PIVOT
        for index, step in enumerate(steps[pivot + 1 :], start=pivot + 1):
            retried = Effect.IRREVERSIBLE not in effects.values() and any(map(_is_retryable_step, steps[index:]))
            inferred = Effect.RETRYABLE if retried or step.idempotent else Effect.IRREVERSIBLE
            effects[step.name] = Effect.COMPENSABLE if step.compensation else Effect(step.effect or inferred)
        return effects

    @property
    def steps_up_to_pivot(self) -> tuple[str, ...]:
        """The names of the pivot and of the steps before it."""
        effects = self.effects
        return tuple(effects)[: list(effects.values()).index(Effect.PIVOT) + 1]

    def _validate_arguments(self, where: str) -> None:
        _require_valid_definition(
            _is_pydantic_model(self.arguments), f"{where}: arguments must be a pydantic model class."
        )
        _require_valid_definition(
            self.settings is None or _is_pydantic_model(self.settings), f"{where}: settings must be a pydantic model."
        )
        fields = self.arguments.model_fields
        reserved = RESERVED_ARGUMENTS if self.object_version else RESERVED_ARGUMENTS | {REVISION}
        for name in (*fields, *(info.alias for info in fields.values())):
            _require_valid_definition(
                name not in reserved, f'{where}: Remit adds the argument "{name}" itself. Rename yours.'
            )
        _require_valid_definition(
            self.key or self.is_harmless, f"{where} needs a key: the argument that identifies the business object."
        )
        _require_valid_definition(
            self.target or not self.exclusive,
            f"{where} is exclusive, but has no target. Add target, naming the argument that identifies what is locked.",
        )
        for option, names in (("key", self.key), ("target", self.target or ())):
            for name in () if callable(names) else (names,) if isinstance(names, str) else names:
                problem = f'{where}: {option} "{name}" is not an argument.'
                _require_valid_definition(name in fields, f"{problem} Use one of: {', '.join(fields)}.")
        _require_valid_definition(
            self.object_version in (None, *fields), f"{where}: object_version must name an integer argument."
        )

    def _validate_loops(self, where: str) -> None:
        fields = self.arguments.model_fields
        for part in _walk_steps(self.steps):
            if isinstance(part, Step) and part.for_each is not None:
                problem = f'{where}: step "{part.name}" repeats for "{part.for_each}", which is not an argument.'
                _require_valid_definition(part.for_each in fields, f"{problem} Use one of: {', '.join(fields)}.")

    def _validate_steps(self, where: str) -> None:
        _require_valid_definition(
            all(isinstance(c, Check) for c in self.checks), f"{where}: checks must be a list of remit.Check."
        )
        gates = [check.name for check in self.checks]
        names = [*gates, *(f"{self.name}_{gate}" for gate in (*gates, "approval"))]
        names += [part.name for part in _walk_steps(self.steps)]
        loops = [part for part in _walk_steps(self.steps) if isinstance(part, Step) and part.for_each]
        names += [step.name for step in self.all_steps if step.for_each]
        names += [f"undo_{step.name}" for step in (*self.all_steps, *loops) if step.compensation]
        for name in names:
            _require_valid_definition(
                names.count(name) == 1, f'{where}: the name "{name}" is already used. Rename the step or check.'
            )
        effects, order, previous = self.effects, list(Effect), Effect.COMPENSABLE
        for step in self.all_steps:
            effect = effects[step.name]
            if effect is Effect.RETRYABLE and step.name in self.steps_up_to_pivot:
                continue  # a harmless step before the pivot
            _require_valid_definition(
                order.index(effect) >= order.index(previous) and not effect == previous == Effect.PIVOT,
                f'{where}: step "{step.name}" is {effect} and cannot follow a {previous} step. Put steps with a '
                "compensation first, then one PIVOT, then RETRYABLE steps, then IRREVERSIBLE steps. The first step "
                "without a compensation is always the PIVOT.",
            )
            _require_valid_definition(
                effect is not Effect.PIVOT or step.when is None,
                f'{where}: step "{step.name}" is the pivot and always runs. Remove its condition.',
            )
            _require_valid_definition(
                effect is not Effect.PIVOT or step.run_if is None,
                f'{where}: step "{step.name}" is the pivot and always runs. Remove its condition, or give it a '
                "compensation and put the pivot after it.",
            )
            previous = effect
        for part in _walk_steps(self.steps):
            if isinstance(part, Saga):
                part._validate_effects(self._steps_in(part.steps), effects)
        ends = set(self.steps_up_to_pivot)
        for loop in loops:
            if self._steps_in([loop])[0].name in ends:
                ends.add(loop.name)
        for check in self.checks:
            _require_valid_definition(
                check.until is None or check.until in ends,
                f'{where}: until of check "{check.name}" must name the pivot or a step before it.',
            )


def repeated_steps(loop: Step | Loop) -> tuple[Step, ...]:
    """Return the steps that a loop runs for each item. Each has the loop's `for_each` and `max_items`."""
    return loop._repeated_steps if isinstance(loop, Loop) else (loop,)


def _item_steps(loop: Step, *, ends_in_pivot: bool) -> Iterator[Step]:
    """Yield a step for each possible item. The end of its name says which item it takes; see `loops`."""
    assert loop.max_items is not None, "a Step with for_each requires it"
    for number in range(1, loop.max_items + 1):
        # Every command must run the pivot, so that step takes the last item of a list of any length.
        suffix = "last" if ends_in_pivot and number == loop.max_items else number
        # There is one pivot, and the other items follow it.
        effect = None if number > 1 and loop.effect == Effect.PIVOT else loop.effect
        yield replace(loop, name=f"{loop.name}_{suffix}", effect=effect)


def _may_precede_pivot(step: Step) -> bool:
    return step.compensation is not None or (step.harmless and step.effect != Effect.PIVOT)


def _is_retryable_step(step: Step) -> bool:
    return step.effect == Effect.RETRYABLE or (step.effect is None and (step.idempotent or step.lookup is not None))


def _is_pydantic_model(model: object) -> bool:
    return isinstance(model, type) and issubclass(model, BaseModel)


def _require_valid_definition(condition: object, message: str) -> None:
    if not condition:
        raise DefinitionError(message)


def _require_steps(where: str, steps: object) -> None:
    valid = isinstance(steps, Sequence) and steps and all(isinstance(step, Step | Loop | Saga) for step in steps)
    _require_valid_definition(valid, f"{where} needs a list of remit.Step.")


def _require_name(kind: str, name: object, chars_max: int) -> None:
    _require_valid_definition(
        isinstance(name, str) and re.fullmatch(r"[a-z][a-z0-9_]{2,}", name) and len(name) <= chars_max,
        f"{kind} name {name!r} must have 3 to {chars_max} characters from a-z, 0-9 and _, and start with a letter.",
    )
