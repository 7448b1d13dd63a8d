"""The tables and keys of a declaration. docs/reference/intent-keys.md is generated from their docstrings."""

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

from execution.core.calls.readings import CURRENT, Readings
from server.intents.declared.expressions import Scope, condition_holds, reads_any_name, root_names, template_references

FILE_KEYS: Final = frozenset({"filename", "text", "base64", "content_type"})
_READING_KEYS: Final = frozenset(
    {"absent", "object", "guard", "title", "unordered", "save", "instead", "inspector", "dry_run", "then", "unreadable"}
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
    """An entry of `[arguments]`. A string alone is short for its `type`."""

    type: str = "string"
    """`string`, `integer`, `decimal` (up to 15 digits), `number`, `boolean`, `object`, `json`, `picture` or `html`. The
    approver sees the last two as such, and they cannot be nested or listed. Append `[]` for a
    list and `?` to make it optional, as in `string[]?`. Nulls inside an `object` or `json` value are sent, but an
    argument that is itself null counts as omitted.
    """
    description: str | None = None
    """What the agent reads about the argument."""
    default: JsonValue = None
    """The value if the agent omits the argument."""
    choices: list[JsonValue] | None = Field(None, min_length=1)
    """A list of the allowed values."""
    pattern: str | None = None
    """A regular expression for the whole string."""
    min: float | None = None
    """The least value of a number, or length of a string."""
    max: float | None = None
    """The greatest value of a number, or length of a string."""
    places: int | None = Field(None, ge=0, le=12)
    """The greatest number of decimal places."""
    min_items: int | None = Field(None, ge=0)
    """The least length of a list."""
    max_items: int | None = Field(None, ge=1)
    """The greatest length of a list."""
    fields: Arguments | None = None
    """The members of an `object`, declared like arguments. Without this key, it takes any members."""
    json_schema: str | None = Field(None, alias="schema")
    """A JSON Schema, in a string, for a `json` argument. Without this key, it takes any value."""


Arguments = dict[str, Annotated[ArgumentTable, BeforeValidator(lambda it: {"type": it} if isinstance(it, str) else it)]]


class WriteDefaultsTable(DeclarationTable):
    """The keys of a write for which its system can set defaults.

    The keys from `unknown` to `success` take a list of status codes or a condition. Remit tries the request's keys
    in this order, then the system's, then the defaults.
    """

    timeout_s: float | None = Field(None, gt=0, le=300)
    """How long to wait for the response: 20 seconds by default, and at most 300."""
    max_run_s: Seconds | None = None
    """The server's enforced limit on a request's run time. Without it, an operator decides about a lost request that
    the lookup does not find.
    """
    lag_s: Seconds | None = None
    """How long the lookup can miss a finished write. The default is 5."""
    key_lifetime_s: float | None = Field(None, gt=0, allow_inf_nan=True)
    """How long a resend is safe. After that, only the lookup or an operator decides. The default is 23 hours, or
    `inf` for a `PUT` or `DELETE` that sends no key.
    """
    error_code: str | None = None
    """An expression for the system's own code. After a failure, operators and the proposing agent see that code and
    a redacted excerpt of the response.
    """
    unknown: Rule | None = None
    """The write may have been applied. By default, anything that the next keys do not cover, including timeouts, 301
    to 303 and 5xx. So is a 200 with the `error` `internal_error` or `fatal_error`, unless a condition names that
    code.
    """
    retry: Rule | None = None
    """It was not applied, and is tried again later. By default 401, 429, GraphQL throttling, and 403, so that you
    can grant a missing permission. A 403 with `Retry-After` or `X-RateLimit-Remaining: 0` is retried even with
    `rejected = [403]`.
    """
    exists: Rule | None = None
    """It was already done. The lookup, if there is one, must confirm that."""
    conflict: Rule | None = None
    """Someone else changed the object, and a review opens. By default 409 and 412."""
    rejected: Rule | None = None
    """It was not applied, and never will be. By default 307, 308, 400, 402, 404, 405, 406, 410, 411, 413, 414, 415,
    422, 428, and GraphQL user errors with a null object.
    """
    success: Rule | None = None
    """It was applied. Setting this key replaces the default: 2xx, unless the body is HTML, is broken JSON, is an XML
    error, has `error`, `errors` or GraphQL user errors, has a false `ok` or `success`, or reports a failure in a code
    or status, as `{"errcode": 40007}` does.
    """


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


class JwtTable(DeclarationTable):
    """`token.jwt` is a JSON Web Token that Remit signs for each token request, which sends it as `${jwt}`."""

    key: str
    """A secret with the private key in PEM, such as `${from_json(secrets.account).private_key}`."""
    claims: Values
    """A table such as `{ iss = "${settings.app_id}" }`. Remit adds `iat` and `exp`, which are ten minutes apart."""
    algorithm: Literal["RS256", "PS256", "ES256", "EdDSA", "HS256"] = "RS256"
    """`RS256`, `PS256`, `ES256`, `EdDSA`, or `HS256` with a shared secret as the key."""
    key_id: str | None = None
    """The header `kid`."""


class TokenTable(DeclarationTable):
    """A system's `token` is the request with which Remit fetches and renews an access token. It can use secrets.

    The token is sent as a bearer token, unless the system's `headers` or `query` use `${token}`.
    """

    request: str
    """`METHOD /path`, or only the method if `url` is the whole endpoint."""
    url: str | None = None
    """The base URL of this request. The default is the system's."""
    query: Values = Field(default_factory=dict)
    """A table of query parameters."""
    headers: dict[str, str] = Field(default_factory=dict)
    """A table of headers. The system's own are not sent."""
    json_body: JsonValue = Field(None, alias="json")
    """A JSON body."""
    form: Values | None = None
    """A form body."""
    jwt: JwtTable | None = None
    """An assertion to sign, as for a service account."""
    value: str = "body.access_token || body.token"
    """An expression for the token in the response."""
    expires: str = "body.expires_in || body.expires_at"
    """An expression for its lifetime in seconds, or its end as Unix time or in ISO 8601. Remit renews it five minutes
    early. Without a value, it is kept for five minutes.
    """
    expired: Rule = Field(default_factory=list)
    """The responses to other requests, besides 401, that mean that the token was refused and nothing was done. Remit
    then fetches a new one and tries again.
    """

    @property
    def call(self) -> CallTable:
        keys = {"request", "query", "headers", "json_body", "form"} & self.model_fields_set
        return CallTable.model_validate(self.model_dump(include=keys, by_alias=True))

    def templates(self) -> dict[str, Any]:
        return self.model_dump(exclude={"value", "expires", "expired"}, by_alias=True)


class SystemTable(WriteDefaultsTable):
    """`[systems.NAME]` is an API or MCP server, with its own rate limit and circuit breaker."""

    url: str | None = None
    """The API's base URL or the MCP server's endpoint. It can use secrets, and its query is sent with every request.
    The proxy and CA file in `[network]` apply.
    """
    plain_http: bool = False
    """Allow `http://` for a host other than loopback."""
    encoded_slashes: bool = False
    """Send a slash in a path value as `%2F`, instead of refusing it."""
    bearer: str | None = None
    """A bearer token."""
    basic: BasicAuthTable | None = None
    """`{ user, password }` for basic authentication."""
    oauth: OAuthTable | None = None
    """Client credentials: `{ token_url, client_id, client_secret }`, and optionally `scope`, `audience` and `basic =
    true` to send them in a header. A token without `expires_in` is kept for five minutes, or until a 401.
    """
    token: TokenTable | None = None
    """Any other request for an access token, which Remit renews."""
    sign_in: str | None = Field(None, min_length=1)
    """A name for the account with which `remit sign-in` signs in to an MCP server. If places use different accounts
    at one URL, write `${settings.account}` and sign in with `--place`.
    """
    headers: dict[str, str] = Field(default_factory=dict)
    """Sent with every request, for example `{ X-Api-Key = "${secrets.api_key}" }`."""
    query: dict[str, str] = Field(default_factory=dict)
    """Query parameters of every request, such as `{ key = "${secrets.api_key}" }`. An API's can use `${token}`."""
    json_members: Values = Field(default_factory=dict, alias="json")
    """Members that are added to the `json` table of every request, for an API that takes its key in the body."""
    command: list[str] | None = Field(None, min_length=1)
    """A list of words that starts an MCP server over stdio, in the folder of the intent's file."""
    env: dict[str, str] = Field(default_factory=dict)
    """That server's variables. It inherits `PATH` and `HOME`, but no secrets. It gets `[network]`, including the
    proxy's login, as `HTTPS_PROXY`, `SSL_CERT_FILE`, `NODE_EXTRA_CA_CERTS` and their equivalents, unless they are
    set here.
    """
    env_files: dict[str, str] = Field(default_factory=dict)
    """Like `env`, which it overrides, but each variable holds the path of a private temporary file with that
    content. The file is left behind if the worker is killed.
    """
    label: str = Field("", max_length=500)
    """For a wrapped server, text that follows the title of each call, to name its target."""
    search_path: list[str] = Field(default_factory=list)
    """Folders that come first in the server's `PATH`, unless `env` sets it. An isolated service ignores them."""
    roots: list[str] = Field(default_factory=list)
    """Folders that the server gets as MCP roots. The filesystem server uses them instead of its arguments."""
    wait_for_roots: bool = True
    """After the server starts, give it five seconds to ask for its `roots` before any call. Set it to false for a
    server that asks later or never.
    """
    hide_home: bool = False
    """Keep the server out of the home. It needs Linux 5.19 with Landlock, and must run in another folder."""
    transit_s: Seconds = 60.0
    """How long a request can be in transit or queued."""
    probe: ReadTable | None = None
    """A read that succeeds while the system is up, such as `{ request = "GET /health" }`. After a lost write, steps
    that have no lookup and are not idempotent wait for it. The default lists an MCP server's tools, or sends `GET
    /.remit-probe` (`OPTIONS` if the step has no path) and fails on a 5xx other than 501. Declare one if the system
    responds although its backend is down, or answers an unknown path with a 5xx.
    """

    def templates(self) -> dict[str, Any]:
        keys = {"url", "bearer", "basic", "oauth", "sign_in", "headers", "query", "command", "env", "roots"}
        nested = {"json": self.json_members, "token": self.token and self.token.templates()}
        return self.model_dump(include={*keys, "env_files"}) | nested


class CallTable(DeclarationTable):
    """An HTTP request or a tool call."""

    system: str | None = None
    """The system to call, if there are several."""
    request: str | None = None
    """`METHOD /path`, below the system's `url`."""
    other_paths: list[str] = Field(default_factory=list)
    """Paths of other operations, such as `/users/search`, that no value may make the request spell. `*` stands for any
    text within a segment."""
    query: Values = Field(default_factory=dict)
    """A table of query parameters, encoded like `form`."""
    headers: dict[str, str] = Field(default_factory=dict)
    """A table of headers."""
    json_body: JsonValue = Field(None, alias="json")
    """A JSON body."""
    form: Values | None = None
    """A form body. Tables are encoded as `a[b]`, lists of tables as `a[0][b]`, and other lists repeat the name."""
    body: str | None = None
    """A raw body of UTF-8 text, `text/plain` unless `headers` sets a type. Values are not escaped for XML or YAML."""
    body_base64: str | None = None
    """A raw body of the bytes that this value holds, `application/octet-stream` unless `headers` sets a type."""
    multipart: Values | None = None
    """The fields of a multipart body. A list repeats the part, and a table is sent as JSON."""
    files: Values | None = None
    """Its files, each `{ filename, text }` or `{ filename, base64 }`, optionally with `content_type`."""
    tool: str | None = None
    """The MCP tool to call, instead of `request`."""
    arguments: Annotated[Values | str, WrapValidator(_validate_tool_arguments)] = Field(default_factory=dict)
    """A table of the tool's arguments, or `${args}` to pass all of the intent's."""
    schema_digest: str | None = Field(None, alias="schema")
    """The digest of the tool's schemas that you have reviewed. The default is the first that Remit saw."""
    item: str = "body"
    """An expression for the object in the response."""
    result: dict[str, str] = Field(default_factory=dict)
    """What to store and return to the agent, such as `{ id = "item.number", url = "item.html_url" }`. A write's
    default is `id = "item.id"`. If a step declares `id`, but neither a lookup nor `success`, a missing ID is an
    unknown outcome.
    """

    @property
    def is_remote(self) -> bool:
        return bool(self.request or self.tool)

    def templates(self) -> dict[str, Any]:
        keys = ("request", "query", "headers", "form", "body", "body_base64", "multipart", "files", "arguments")
        named = {name: getattr(self, name) for name in keys}
        return {**named, "json": self.json_body}


class ReadTable(CallTable):
    """A call that changes nothing."""

    success: Rule | None = None
    """The responses that are valid, as for a write."""
    absent: Rule | None = None
    """The responses that mean "not found", which fails a check. The default is `[404, 410]`, and none for a list."""


class LookupTable(ReadTable):
    """A read that finds a write's effect. It reuses the step's `result`, and can override it."""

    items: str | None = None
    """An expression for the list to search. Omit it if the response is one object."""
    match: str | None = None
    """Whether `item` is the effect. Required, unless one object is `gone`. Two matches are reported as a duplicate."""
    exact: bool = True
    """Set it to false if the lookup would still match after someone's later change. A write that it recovers then
    succeeds, but cannot be undone.
    """
    lasting: bool = True
    """Set it to false if the effect disappears in normal use, as a draft does. The audit then does not report that."""
    conflict: str | None = None
    """A condition on the one object or a matching item. It opens a review instead of adopting the object."""
    pending: Condition | None = None
    """A condition for a job that is still running, or false if starting the job is the effect."""
    failed: Condition | None = None
    """A condition for a job that ended without effect. It is tested before `pending`, and counts as a rejection."""
    failure_reason: str | None = None
    """An expression for the text that explains such a failure. The default is the item's message and status."""
    gone: bool = False
    """The effect is that nothing matches, as after a deletion."""
    next_url: str | None = None
    """An expression for the next page's URL. A `Link` header is followed without it. If that header's path is
    outside the system's `url`, its query is applied to the declared path.
    """
    cursor: str | None = None
    """An expression for the next page's cursor, which the request uses as `${cursor}`."""
    more: str | None = None
    """A condition, such as `body.has_more`, that ends the search when it is false."""
    first_page: int = Field(1, ge=0)
    """The first value of `${page}`. A search by `${page}` or `${offset}` ends at an empty page."""
    pages_max: int = Field(100, ge=1, le=10_000)
    """The greatest number of pages to read."""


class CheckTable(ReadTable):
    """An entry of `[[checks]]`. Its `request` or `tool` is optional."""

    name: str
    """The error code if the check fails."""
    require: str
    """A condition that is true or false."""
    message: str = ""
    """Explains a failure to the agent and operators."""
    on_failure: Literal["fail", "review"] = "fail"
    """`fail` ends the command if the check fails before the approval, and `review` opens a review."""
    html: str | None = None
    """An expression for an article in the response. The approver sees it, and the check fails if it changes later."""
    until: str | None = None
    """The last step before which the check is tested."""


class CheaperReadTable(CallTable):
    """A read that is tried first. Unless its `value` is null or false, that stands for the object."""

    value: str
    """An expression on the response."""


class FurtherReadTable(CallTable):
    """An entry of `then`: the second read of an object. Its keys can use `first`, the value of the first read."""

    when: str
    """The condition under which this read is made."""
    value: str
    """An expression for the object. If it is null or false, the object is unreadable."""


class AffectedPathsTable(CallTable):
    """A read for the preview of a plan. `value` lists the paths that the write changes besides its own objects."""

    value: str
    """An expression for the list of paths."""


class WarningTable(CallTable):
    """A message for the approver. If the table makes a read, `when` can test its response."""

    when: str | None = None
    """The condition under which the message is shown."""
    message: str = Field(min_length=1, max_length=1_000)
    """A text of up to 1,000 characters."""
    read_when: str | None = None
    """A condition on `args`. Other calls get neither the read nor the message."""
    on_undo: bool = False
    """Show it on the page of the call's undo instead. If it gains a name after the approval, Remit asks again."""
    names: str | None = None
    """An expression for a list of texts that follow the message. If the list is empty, there is no message."""


class LimitsTable(DeclarationTable):
    """What the system accepts as one argument. A number can also be a template that reads settings."""

    chars_max: int | str | None = None
    """The greatest length of a text, or of HTML with 200 characters for the URL of each uploaded picture."""
    formats: list[Literal["jpeg", "png", "gif", "webp"]] = Field(["jpeg", "png", "gif", "webp"], min_length=1)
    """The formats of a picture, or of each one in the HTML. Remit converts only to `jpeg` and `png`."""
    bytes_max: int | str | None = None
    """The greatest size of such a picture."""
    link_hosts: list[str] | None = None
    """The only hosts whose links the system keeps in HTML. An article's copy lists the addresses of other links."""


class ChangesTable(DeclarationTable):
    """Says what a call does to which objects, where its reads do not show that. `names` is an expression."""

    kind: str = Field(pattern=r"^[A-Za-z][A-Za-z ]{0,39}$")
    """What the objects are called, such as `entity`."""
    action: Literal["create", "change", "delete"]
    """`create`, `change` or `delete`."""
    names: str
    """The objects' names, which the approval signs. It may use `before`, which is null until Remit has read them."""


class CurrentValueTable(CallTable):
    """Reads an object that the intent changes: for the approver's diff, for recovery and for an undo."""

    value: str | None = None
    """An expression for the current value, such as `from_base64(body.content)`. The default is the response's text
    if `proposed` is text, and otherwise its JSON.
    """
    proposed: str | None = None
    """An expression for the value after the write, which can use `before`. Omit it for a deletion. A `watch` entry
    that proposes `before.NAME`, where the entry `NAME` proposes null, declares a move.
    """
    partial: bool = False
    """Compare only the top-level fields that `proposed` has, as for PATCH."""
    absent: Rule | None = None
    """The responses that mean that the object does not exist. The default is `[404, 410]`, so a tool needs a
    condition. Any other error makes the object unreadable.
    """
    unreadable: str | None = None
    """A condition for the errors that a server returns as ordinary results. `absent` is tested first."""
    object: str | None = None
    """A template that names the object, such as its path. Calls that share it get the right diffs in a plan, and may
    follow each other when they were proposed together.
    """
    guard: bool = True
    """For `current`: if false, the write may follow a change of other lines than those in its diff, as a patch can."""
    title: str | None = None
    """For `current`: a template that replaces the command's title once `before` is known."""
    unordered: bool = False
    """The order of lists does not count in comparisons. An undo gets the original order."""
    save: bool = True
    """If false, only a digest is kept, and stands for the value."""
    instead: CheaperReadTable | None = None
    """A cheaper read that is made first."""
    then: list[FurtherReadTable] = Field(default_factory=list)
    """Second reads, for an object whose first read tells only its type or size. The first whose `when` holds is made.
    If none does, the object is unreadable.
    """
    inspector: Literal["filesystem"] | None = None
    """`filesystem` learns a file's bytes, real name and links from the reference filesystem server."""
    probes: dict[str, CallTable] = Field(default_factory=dict)
    """The calls that the inspector makes. The filesystem profile sets them."""
    dry_run: str | None = None
    """For `current`: a condition on `args` under which the call changes nothing."""
    preview: bool = False
    """For `watch`: read again at the call's turn in a plan, and ask again if the undo is no longer possible."""

    @property
    def proposes_from_state(self) -> bool:
        return reads_any_name(self.proposed or "@", "before")

    @property
    def replaces_passages(self) -> bool:
        """Whether `proposed` is null only if a passage that the call replaces is not in the text."""
        return (self.proposed or "").lstrip().startswith(("edited(", "file_edited("))


class WriteTable(CallTable, WriteDefaultsTable):
    """A call that changes something: a step, a compensation or an entry of `undo`."""

    lookup: LookupTable | None = None
    """A read that finds the effect."""
    idempotency_header: str | None = None
    """Send `key` in this header, and resend after a lost response. Use it only if the API deduplicates. A 409 for a
    resend means that the first request still runs, and uses no attempt.
    """
    idempotent: bool | None = None
    """Whether the request is safe to resend. The default is true only with `idempotency_header`."""
    attempts: int = Field(3, ge=1, le=1000)
    """How often the write is tried. Outages do not use up attempts."""
    expected_version: str | None = None
    """A template. It is sent as `If-Match`, unless the request uses `${expected_version}`. If a lookup of one object
    finds another `result.version`, the step stops with a conflict.
    """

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
    """One entry of `undo`: a call, a `note` about what stays, or a reason to `refuse`.

    A call cannot have a `lookup`. It takes the step's time limits and, for a tool, its `rejected` rule.
    """

    when: str | None = None
    """A condition on `args` and `before`."""
    note: str = ""
    """A sentence for the approver. An `undo` with only a note marks an effect that stays and is harmless."""
    refuse: str = ""
    """The reason why such a command cannot be undone."""
    match: str | None = None
    """For a call that another follows, a condition on `before` and `after` that shows that it took effect."""


class StepTable(WriteTable):
    """An entry of `[[steps]]`."""

    name: str
    """A lower-case identifier, unique in the intent."""
    compensation: WriteTable | None = None
    """The write that offsets the step if the command fails before its pivot."""
    when: str | None = None
    """A condition on `args`, earlier `results`, and `each` in a loop. The step is skipped if it is false."""
    for_each: str | None = None
    """A list argument that has `max_items`, of at most 200. The step runs once for each item, which is `each`."""
    same_loop: bool = False
    """Join the loop of the step before it, which must have the same `for_each`. All steps of that loop then finish for
    one item before the next item starts. Together they may run at most 200 times.
    """
    harmless: bool = False
    """Its effect may happen twice, and may stay if the command fails, as with a purge, a ping or an upload. It is
    resent after a lost response, gets 10 `attempts` by default, and needs no compensation. An intent with only such
    steps runs once for each request.
    """
    each_picture: str | None = None
    """An argument of the type `html`. This harmless step runs once for each of up to 50 stored pictures in it, with the
    file as `${picture}`. Later steps get the HTML with each `result.url` as that picture's source.
    """
    effect: Literal["compensable", "pivot", "retryable", "irreversible"] | None = None
    """`compensable`, `pivot`, `retryable` or `irreversible`. It is inferred if omitted."""
    on_rejected: Literal["compensate", "review"] = "compensate"
    """`compensate` fails the command after a rejection, and `review` opens a review, as always after the pivot."""
    on_exhausted: Literal["compensate", "review"] = "compensate"
    """The same, for when the attempts are used up."""
    summary: str = ""
    """What the step does, for the approver. The default is its request. The page fills in `${args.NAME}`."""
    manual: str = ""
    """What an operator should check if the outcome is unknown."""

    @property
    def is_decided_late(self) -> bool:
        """Whether `when` is tested when the step's turn comes, because the arguments alone do not decide it."""
        return bool(self.when) and reads_any_name(str(self.when), "results", "each")

    def is_left_out(self, scope: Scope) -> bool:
        """Whether a proposal with these arguments does not have the step. Raises BadValue."""
        return self.when is not None and not self.is_decided_late and not condition_holds(self.when, scope)

    @property
    def results_in_lookup(self) -> set[str]:
        """The fields of its own result that its lookup's request uses, such as the ID of a job."""
        references = template_references(self.lookup.templates()) if self.lookup else []
        return {each[2] for each in references if each[:2] == ("results", self.name) and each[2:]}

    def waits_for(self, step_names: set[str]) -> bool:
        """Whether it has nothing to write, and its lookup asks about the result of another of these steps."""
        if self.lookup is None or self.compensation is not None:
            return False
        is_own_lookup = self.request == self.lookup.request and (self.request or "").startswith("GET ")
        if not (self.harmless or is_own_lookup):
            return False
        references = template_references(self.lookup.templates())
        others = step_names - {self.name}
        return any(each[0] == "results" and each[1:] and each[1] in others for each in references)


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
    """The top level of a declared intent's file."""

    name: str
    """A lower-case identifier. Agents get the tool `propose_NAME`."""
    summary: str
    """What the intent does, for agents and approvers."""
    key: ArgumentNames = Field(default_factory=list)
    """The argument, or list of arguments, that identifies the business object. Proposals with the same key are one
    command. It is required, unless every step is `harmless`.
    """
    target: ArgumentNames = Field(default_factory=list)
    """The arguments that name the changed object, if `key` identifies only the request. A later command on the same
    target replaces the earlier one, so the audit does not report it as drift.
    """
    target_kind: str = ""
    """Intents with the same value share their targets. The default is the intent's name."""
    exclusive: bool = False
    """Two commands never work on one `target` at once. An approved one waits until the earlier one has ended."""
    erasable: bool = False
    """Store the arguments, title and results so that `remit artifact erase` can erase them."""
    plain_key: bool = False
    """Keep the key readable in the object ID of an erasable intent. Otherwise that ID is a hash."""
    title: str | None = None
    """A template for the heading that the approver sees."""
    noun: str = ""
    """What status messages call the object."""
    past: str = "completed"
    """What status messages call success, such as "refunded"."""
    object_version: str | None = None
    """An integer argument that versions the object. Without it, the tool has a `revision` argument."""
    arguments: Arguments
    """The tool's arguments, by name."""
    settings: Values = Field(default_factory=dict)
    """Defaults for the settings of each place."""
    systems: dict[str, SystemTable] = Field(min_length=1)
    """The APIs and MCP servers that the intent calls, by name."""
    current: CurrentValueTable | None = None
    """A read of the value that will be replaced. The approver sees a diff."""
    watch: dict[str, CurrentValueTable] = Field(default_factory=dict)
    """Named reads that replace `current` where a write changes several objects or needs no diff."""
    undo: Annotated[list[UndoTable], BeforeValidator(lambda it: [it] if isinstance(it, dict) else it)] | None = None
    """The calls that reverse a finished command. Every entry whose `when` holds is run, in order."""
    affects: AffectedPathsTable | None = None
    """A read that lists other paths that the write changes, as a switch of branch does."""
    not_stored: str | None = None
    """An expression on `args`, `before` and `after` that returns the approved values which the system did not store."""
    changes: ChangesTable | None = None
    """Names the changes for the sum of a plan, which otherwise come from the diff. It needs `current` or `watch`."""
    warn: list[WarningTable] = Field(default_factory=list)
    """A list of warnings. No rule approves a call that has one."""
    limits: dict[str, LimitsTable] = Field(default_factory=dict)
    """The system's limits, by argument. An added step fits the article to them, and other calls get a warning."""
    picture_hosts: list[Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9.-]*$")]] = Field(default_factory=list)
    """The system's own hosts. Their pictures need no upload, and an approver can choose to load them."""
    checks: list[CheckTable] = Field(default_factory=list)
    """The preconditions."""
    steps: list[StepTable] = Field(min_length=1)
    """The writes, in order."""

    @property
    def is_harmless(self) -> bool:
        return bool(self.steps) and all(step.harmless for step in self.steps)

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

    def arguments_of_type(self, name: str) -> tuple[str, ...]:
        return tuple(each for each, table in self.arguments.items() if table.type.removesuffix("?") == name)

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
        further = (each for read in self.reads.values() for each in read.then)
        for own in (
            *reads,
            *further,
            *filter(None, [self.affects]),
            *(entry for entry in self.undo or () if entry.is_remote),
        ):
            yield own, self.system_of(own, *self.steps[:1]), None
        yield from ((each, self.system_of(each, *self.steps[:1]), None) for each in self.warn if each.is_remote)
        for step in self.steps:
            for write in filter(None, (step, step.compensation)):
                for call in filter(None, (write, write.lookup)):
                    yield call, self.system_of(call, write, step), step
