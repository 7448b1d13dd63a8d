"""The tables and keys of a declaration. docs/reference/intent-files.md explains them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from difflib import get_close_matches
from typing import Annotated, Any, Final, Literal

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    JsonValue,
    PlainValidator,
    WrapValidator,
    model_validator,
)

from execution.core._calls.readings import CURRENT, Readings
from server.intents.declared.expressions import reads_any_name, root_names

FILE_KEYS: Final = frozenset({"filename", "text", "base64", "content_type"})
_READING_KEYS: Final = frozenset(
    {"absent", "object", "guard", "title", "unordered", "save", "instead", "inspector", "dry_run"}
)
OUTCOMES: Final = ("unknown", "retry", "exists", "conflict", "rejected", "success")


class InvalidDeclaration(ValueError):
    """A mistake in a declaration, at the dotted `key`."""

    def __init__(self, key: str, problem: str, fix: str) -> None:
        super().__init__(problem)
        self.key, self.problem, self.fix = key, problem, fix


def require(condition: object, key: str, problem: str, fix: str) -> None:
    """Raise Invalid unless the condition holds."""
    if not condition:
        raise InvalidDeclaration(key, problem, fix)


def suggest_spelling(name: str, known: Iterable[str]) -> str:
    """Return the fix for a misspelt name."""
    names = sorted(known)
    if close := get_close_matches(name, names, 1, 0.7):
        return f'Did you mean "{close[0]}"?'
    return f"Use one of: {', '.join(names)}." if names else "None is available here."


def _validate_outcome_rule(value: Any) -> list[int] | str:
    codes = value if isinstance(value, list) else [value]
    valid = isinstance(value, str) or all(isinstance(code, int) and 100 <= code <= 599 for code in codes)
    require(valid, "", "must be status codes or a condition", 'Write, for example, [402, 422] or "body.declined".')
    return value if isinstance(value, str) else codes


def _validate_tool_arguments(value: Any, validate: Callable[[Any], Any]) -> Any:
    fix = 'Write it as { key = value }, or as "${args}" to pass all the arguments.'
    require(isinstance(value, dict) or value == "${args}", "", "must be a table", fix)
    return validate(value)


Rule = Annotated[list[int] | str, PlainValidator(_validate_outcome_rule)]
Seconds = Annotated[float, Field(ge=0, le=86_400)]
Values = dict[str, JsonValue]
Condition = Annotated[str, BeforeValidator(lambda it: "`false`" if it is False else it)]
ArgumentNames = Annotated[list[str], BeforeValidator(lambda it: [it] if isinstance(it, str) else it)]


class DeclarationTable(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, allow_inf_nan=False, defer_build=True)

    @model_validator(mode="before")
    @classmethod
    def _reject_unknown_keys(cls, data: Any) -> Any:
        require(isinstance(data, dict), "", "must be a table", "Write it as { key = value }.")
        known = {info.alias or name for name, info in cls.model_fields.items()}
        for key in data:
            if key not in known:
                raise InvalidDeclaration(key, "unknown key", suggest_spelling(key, known))
        return data


class ArgumentTable(DeclarationTable):
    type: str = "string"
    description: str | None = None
    default: JsonValue = None
    choices: list[JsonValue] | None = Field(None, min_length=1)
    pattern: str | None = None
    min: float | None = None
    max: float | None = None
    places: int | None = Field(None, ge=0, le=12)
    min_items: int | None = Field(None, ge=0)
    max_items: int | None = Field(None, ge=1)
    fields: Arguments | None = None
    json_schema: str | None = Field(None, alias="schema")


Arguments = dict[str, Annotated[ArgumentTable, BeforeValidator(lambda it: {"type": it} if isinstance(it, str) else it)]]


class WriteDefaultsTable(DeclarationTable):
    """The keys of a write for which its system can set defaults."""

    timeout_s: float | None = Field(None, gt=0, le=300)
    max_run_s: Seconds | None = None
    lag_s: Seconds | None = None
    key_lifetime_s: float | None = Field(None, gt=0, allow_inf_nan=True)
    error_code: str | None = None
    unknown: Rule | None = None
    retry: Rule | None = None
    exists: Rule | None = None
    conflict: Rule | None = None
    rejected: Rule | None = None
    success: Rule | None = None


class BasicAuthTable(DeclarationTable):
    user: str
    password: str = ""


class OAuthTable(DeclarationTable):
    token_url: str
    client_id: str
    client_secret: str
    scope: str = ""
    audience: str = ""
    basic: bool = False


class SystemTable(WriteDefaultsTable):
    url: str | None = None
    plain_http: bool = False
    encoded_slashes: bool = False
    bearer: str | None = None
    basic: BasicAuthTable | None = None
    oauth: OAuthTable | None = None
    sign_in: str | None = Field(None, min_length=1)
    headers: dict[str, str] = Field(default_factory=dict)
    query: dict[str, str] = Field(default_factory=dict)
    command: list[str] | None = Field(None, min_length=1)
    env: dict[str, str] = Field(default_factory=dict)
    env_files: dict[str, str] = Field(default_factory=dict)
    label: str = Field("", max_length=500)
    search_path: list[str] = Field(default_factory=list)
    roots: list[str] = Field(default_factory=list)
    hide_home: bool = False
    transit_s: Seconds = 60.0
    probe: ReadTable | None = None

    def templates(self) -> dict[str, Any]:
        keys = {"url", "bearer", "basic", "oauth", "sign_in", "headers", "query", "command", "env", "roots"}
        return self.model_dump(include={*keys, "env_files"})


class CallTable(DeclarationTable):
    """An HTTP request or a tool call."""

    system: str | None = None
    request: str | None = None
    query: Values = Field(default_factory=dict)
    headers: dict[str, str] = Field(default_factory=dict)
    json_body: JsonValue = Field(None, alias="json")
    form: Values | None = None
    body: str | None = None
    body_base64: str | None = None
    multipart: Values | None = None
    files: Values | None = None
    tool: str | None = None
    arguments: Annotated[Values | str, WrapValidator(_validate_tool_arguments)] = Field(default_factory=dict)
    schema_digest: str | None = Field(None, alias="schema")
    item: str = "body"
    result: dict[str, str] = Field(default_factory=dict)

    @property
    def is_remote(self) -> bool:
        return bool(self.request or self.tool)

    def templates(self) -> dict[str, Any]:
        keys = ("request", "query", "headers", "form", "body", "body_base64", "multipart", "files", "arguments")
        named = {name: getattr(self, name) for name in keys}
        return {**named, "json": self.json_body}


class ReadTable(CallTable):
    success: Rule | None = None
    absent: Rule | None = None


class LookupTable(ReadTable):
    items: str | None = None
    match: str | None = None
    exact: bool = True
    conflict: str | None = None
    pending: Condition | None = None
    failed: Condition | None = None
    gone: bool = False
    next_url: str | None = None
    cursor: str | None = None
    more: str | None = None
    first_page: int = Field(1, ge=0)
    pages_max: int = Field(100, ge=1, le=10_000)


class CheckTable(ReadTable):
    name: str
    require: str
    message: str = ""
    on_failure: Literal["fail", "review"] = "fail"
    until: str | None = None


class CheaperReadTable(CallTable):
    """A read that is tried first. Unless its `value` is null or false, that stands for the object."""

    value: str


class AffectedPathsTable(CallTable):
    """A read for the preview of a plan. `value` lists the paths that the write changes besides its own objects."""

    value: str


class WarningTable(CallTable):
    """A message for the approver. If the table makes a read, `when` can test its response."""

    when: str | None = None
    message: str = Field(min_length=1, max_length=1_000)


class ChangesTable(DeclarationTable):
    """Says what a call does to which objects, where its reads do not show that. `names` is an expression."""

    kind: str = Field(pattern=r"^[A-Za-z][A-Za-z ]{0,39}$")
    action: Literal["create", "change", "delete"]
    names: str


class CurrentValueTable(CallTable):
    """Reads an object that the intent changes: for the approver's diff, for recovery and for an undo."""

    value: str | None = None
    proposed: str | None = None
    partial: bool = False
    absent: Rule | None = None
    object: str | None = None
    guard: bool = True
    title: str | None = None
    unordered: bool = False
    save: bool = True
    instead: CheaperReadTable | None = None
    inspector: Literal["filesystem"] | None = None
    probes: dict[str, CallTable] = Field(default_factory=dict)
    dry_run: str | None = None
    preview: bool = False

    @property
    def proposes_from_state(self) -> bool:
        return reads_any_name(self.proposed or "@", "before")


class WriteTable(CallTable, WriteDefaultsTable):
    lookup: LookupTable | None = None
    idempotency_header: str | None = None
    idempotent: bool | None = None
    attempts: int = Field(3, ge=1, le=1000)
    expected_version: str | None = None

    @property
    def is_idempotent(self) -> bool:
        return bool(self.idempotency_header) if self.idempotent is None else self.idempotent

    @property
    def sends_key(self) -> bool:
        return bool(self.idempotency_header) or "key" in root_names(self.templates())

    @property
    def result_fields(self) -> dict[str, str]:
        return {"id": "item.id", **self.result}

    @property
    def recoverable_fields(self) -> dict[str, str]:
        """The result fields that the lookup can supply. A page's body and headers do not describe one of its items."""
        fields, lookup = self.result_fields, self.lookup
        if lookup and lookup.items:
            fields = {
                name: source for name, source in fields.items() if not reads_any_name(source, "body", "text", "headers")
            }
        return fields | (lookup.result if lookup else {})


class UndoTable(WriteTable):
    """One entry of `undo`: a call, a `note` about what stays, or a reason to `refuse`."""

    when: str | None = None
    note: str = ""
    refuse: str = ""
    match: str | None = None


class StepTable(WriteTable):
    name: str
    compensation: WriteTable | None = None
    when: str | None = None
    effect: Literal["compensable", "pivot", "retryable", "irreversible"] | None = None
    on_rejected: Literal["compensate", "review"] = "compensate"
    on_exhausted: Literal["compensate", "review"] = "compensate"
    summary: str = ""
    manual: str = ""


class ToolStepTable(StepTable):
    """The call of a wrapped tool. The agent gets its whole response.

    reports_errors: an error result that no rule covers ends the command as a call that was made, without a review.
    reviewed_schema: the tool's input schema as the operator saw it, if the agent's arguments are passed unchanged.
    """

    reports_errors: bool = False
    reviewed_schema: dict[str, Any] | None = None

    @property
    def result_fields(self) -> dict[str, str]:
        """Nobody declared what the tool's `id` means, so one that is not a scalar is ignored."""
        return {"id": "[item.id][?type(@) == 'string' || type(@) == 'number'] | [0]", **self.result}


class Declaration(DeclarationTable):
    name: str
    summary: str
    key: ArgumentNames = Field(min_length=1)
    target: ArgumentNames = Field(default_factory=list)
    target_kind: str = ""
    erasable: bool = False
    plain_key: bool = False
    title: str | None = None
    noun: str = ""
    past: str = "completed"
    object_version: str | None = None
    arguments: Arguments
    settings: Values = Field(default_factory=dict)
    systems: dict[str, SystemTable] = Field(min_length=1)
    current: CurrentValueTable | None = None
    watch: dict[str, CurrentValueTable] = Field(default_factory=dict)
    undo: Annotated[list[UndoTable], BeforeValidator(lambda it: [it] if isinstance(it, dict) else it)] | None = None
    affects: AffectedPathsTable | None = None
    not_stored: str | None = None
    changes: ChangesTable | None = None
    warn: list[WarningTable] = Field(default_factory=list)
    checks: list[CheckTable] = Field(default_factory=list)
    steps: list[StepTable] = Field(min_length=1)

    @property
    def reads(self) -> dict[str, CurrentValueTable]:
        return {CURRENT: self.current} if self.current else self.watch

    @property
    def state_lookup(self) -> str | None:
        """The condition of a lookup that makes no call, and compares the readings before and after the write."""
        lookup = self.steps[0].lookup if self.steps and self.reads else None
        return lookup.match if lookup and not lookup.is_remote else None

    @property
    def compares_readings(self) -> bool:
        """Whether its check uses the saved reading. A plain `current` keeps the result that commands have stored."""
        is_plain = self.current is not None and self.current.model_fields_set.isdisjoint(_READING_KEYS)
        return bool(self.reads) and not (
            is_plain and self.undo is None and not (self.state_lookup or self.not_stored or self.changes)
        )

    def state_value(self, readings: Readings) -> Any:
        """Return readings as expressions see them."""
        values = {name: each.value for name, each in readings.items()}
        return values.get(CURRENT) if self.current else values

    def system_of(self, *calls: CallTable) -> str:
        """Return the system that the first of these calls names, or else the only one."""
        return next((call.system for call in calls if call.system), next(iter(self.systems)))

    def calls(self) -> Iterator[tuple[CallTable, str, StepTable | None]]:
        """Yield every call with its system and its step."""
        yield from ((check, self.system_of(check), None) for check in self.checks)
        reads = (each for read in self.reads.values() for each in (read, read.instead, *read.probes.values()) if each)
        for own in (*reads, *filter(None, [self.affects]), *(entry for entry in self.undo or () if entry.is_remote)):
            yield own, self.system_of(own, *self.steps[:1]), None
        yield from ((each, self.system_of(each, *self.steps[:1]), None) for each in self.warn if each.is_remote)
        for step in self.steps:
            for write in filter(None, (step, step.compensation)):
                for call in filter(None, (write, write.lookup)):
                    yield call, self.system_of(call, write, step), step
