"""Reads a repository through GitHub's REST API and classifies its errors.

A status alone is ambiguous. 404 means "missing" or "no access", 403 a missing permission or a rate limit, and 422
anything from a name in use to an organization rule. Errors are therefore classified by status and message. An
unrecognized one leaves a write's outcome unknown and makes a read `CannotTell`. The messages are from "Troubleshooting
the REST API" and the endpoint pages on docs.github.com.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final
from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.github.git_objects import TreeEntry
from adapters.http.responses import (
    JsonObject,
    NoReply,
    Reply,
    UnreadableResponse,
    classify_undocumented,
    parse_json,
    parse_object,
    rate_limit_reset_s,
    text_field,
)
from adapters.http.system import HttpSystem
from capabilities.strict_json import JsonValue
from execution.core.events import canonical
from execution.core.outcomes import CannotTell, FailureClass, Lost, Refused, Unprepared, WriteOutcome
from execution.intents.excerpts import excerpt

LIMITED_S: Final = 60.0
"""The wait after a rate limit that gives no reset time."""
LISTED: Final = 30
"""How many commits are read to find ours below somebody else's."""
PER_PAGE: Final = 100
_MOVED: Final = frozenset((301, 302, 307, 308))
_LIMITS: Final = ("rate limit", "abuse detection")
_RULES: Final = ("rule violations", "protected branch", "being restricted")
_FORBIDDEN: Final = ("resource not accessible", "must have push access", "permission to")
_POLICIES: Final = ("saml enforcement", "forbids access via", "ip allow list")
"""An organization refuses the token whatever its permissions are, for example because of its lifetime."""
_IMPOSSIBLE_BRANCH: Final = {"ref": "refs/heads/remit/permission-check", "sha": "f" * 40}
_PERMANENT_READS: Final = frozenset(
    (
        *(
            ErrorCode.NOT_AUTHENTICATED,
            ErrorCode.NOT_AUTHORISED,
            ErrorCode.NOT_PERMITTED,
            ErrorCode.BASE_BRANCH_MISSING,
            ErrorCode.FOLDER_TAKEN,
        ),
        *(
            ErrorCode.REPOSITORY_ARCHIVED,
            ErrorCode.REPOSITORY_EMPTY,
            ErrorCode.REPOSITORY_MOVED,
            ErrorCode.TREE_TOO_LARGE,
        ),
    )
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NotFound:
    """GitHub returned not found. This proves absence only if the token could see the object."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GitCommit:
    sha: str
    tree: str
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class PullRequestRow:
    number: int
    state: str
    merged: bool
    head_sha: str
    head_branch: str
    head_repository: str
    body: str
    page: str


@dataclass(frozen=True, slots=True, kw_only=True)
class GitHubErrorBody:
    """An error body in lower case: its message, and those of its details with their fields (`head:invalid`)."""

    message: str
    details: str

    def mentions(self, *fragments: str) -> bool:
        return any(fragment in self.message or fragment in self.details for fragment in fragments)


def parse_error_body(reply: Reply) -> GitHubErrorBody | None:
    """Parse GitHub's error body, or return None if the response has none."""
    try:
        body = parse_object(reply.body)
        message = text_field(body, "message").lower()
    except UnreadableResponse:
        return None
    errors = body.get("errors")
    return GitHubErrorBody(
        message=message, details=" ".join(_error_detail_text(e) for e in errors) if isinstance(errors, list) else ""
    )


def json_body(fields: Mapping[str, object]) -> bytes:
    """Encode a request body deterministically."""
    return canonical(fields).encode()


def _error_detail_text(error: JsonValue) -> str:
    if not isinstance(error, dict):
        return str(error).lower()
    return f"{error.get('field')}:{error.get('code')} {error.get('message', '')}".lower()


def classify_refusal(reply: Reply) -> Refused | None:
    """Return the refusal if the response is a general error that precedes any effect, otherwise None."""
    problem = parse_error_body(reply)
    if reply.status == 429 or (reply.status == 403 and problem is not None and _is_rate_limited(reply, problem)):
        after_s = reply.retry_after_s or _rate_limit_reset_s(reply) or LIMITED_S
        return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.RATE_LIMITED, retry_after_s=after_s)
    if problem is None:
        return None
    match reply.status:
        case status if status in _MOVED:
            return _permanent_refusal(ErrorCode.REPOSITORY_MOVED)
        case 401:
            return _permanent_refusal(ErrorCode.NOT_AUTHENTICATED)
        case 403 if problem.mentions(*_POLICIES):
            return Refused(
                failure=FailureClass.PERMANENT, code=ErrorCode.NOT_PERMITTED, message=_refusal_message(reply)
            )
        case 403 if problem.mentions("archived"):
            return _permanent_refusal(ErrorCode.REPOSITORY_ARCHIVED)
        case 403 if problem.mentions(*_FORBIDDEN):
            return _permanent_refusal(ErrorCode.NOT_PERMITTED)
        case 404 if problem.message == "not found":
            return _permanent_refusal(ErrorCode.REPOSITORY_NOT_FOUND)
        case 409 if problem.mentions("repository is empty"):
            return _permanent_refusal(ErrorCode.REPOSITORY_EMPTY)
        case 403 | 409 | 422 if problem.mentions(*_RULES):
            return Refused(failure=FailureClass.BUSINESS, code="protected_branch")
        case _:
            return None


def classify_failed_write(reply: Reply) -> WriteOutcome:
    """Classify an error response to a write. One that is not recognized keeps GitHub's message."""
    outcome = classify_refusal(reply) or classify_undocumented(reply)
    return replace(outcome, message=_refusal_message(reply)) if isinstance(outcome, Lost) else outcome


def _refusal_message(reply: Reply) -> str:
    if not 400 <= reply.status <= 499:
        return ""
    try:
        return excerpt(text_field(parse_object(reply.body), "message"), ())
    except UnreadableResponse:
        return ""


def _is_rate_limited(reply: Reply, problem: GitHubErrorBody) -> bool:
    return reply.retry_after_s is not None or problem.mentions(*_LIMITS)


def _rate_limit_reset_s(reply: Reply) -> float | None:
    heads = reply.headers
    return rate_limit_reset_s(heads.get("x-ratelimit-remaining"), heads.get("x-ratelimit-reset"), heads.get("date"))


def _permanent_refusal(code: str) -> Refused:
    return Refused(failure=FailureClass.PERMANENT, code=code)


def unprepared_error(cannot: CannotTell) -> Unprepared:
    """Convert a failed read into the reason that a request cannot be built."""
    failure = FailureClass.PERMANENT if cannot.code in _PERMANENT_READS else FailureClass.TRANSIENT
    return Unprepared(failure, cannot.code, cannot.retry_after_s, message=cannot.message)


class GitHubReader:
    """Reads of one repository."""

    def __init__(self, system: HttpSystem, owner: str, repo: str, base_branch: str, *, app: bool = False) -> None:
        self._app = app
        self._system, self._base_branch = system, base_branch
        self.full_name = f"{owner}/{repo}"
        self.path = f"/repos/{self.full_name}"

    async def head(self, branch: str) -> str | NotFound | CannotTell:
        """The commit that a branch points to."""
        found = await self._get_object(f"/git/ref/heads/{quote(branch)}")
        if not isinstance(found, dict):
            return found
        try:
            if text_field(found, "ref") != f"refs/heads/{branch}" or text_field(found, "object", "type") != "commit":
                return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
            return text_field(found, "object", "sha")
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def commit(self, sha: str) -> GitCommit | CannotTell:
        """Read a commit that GitHub just referenced. If it is missing, a replica is lagging."""
        found = await self._get_object(f"/git/commits/{quote(sha)}")
        if not isinstance(found, dict):
            return _replica_lag_result(found)
        try:
            return GitCommit(
                sha=text_field(found, "sha"),
                tree=text_field(found, "tree", "sha"),
                message=text_field(found, "message"),
            )
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def history(self, sha: str) -> tuple[tuple[str, str], ...] | CannotTell:
        """Return (sha, message) for the commit and its ancestors."""
        found = await self._get_json("/commits", {"sha": sha, "per_page": str(LISTED)})
        if not isinstance(found, list):
            return _replica_lag_result(found)
        try:
            return tuple(
                (text_field(_require_object(row), "sha"), text_field(_require_object(row), "commit", "message"))
                for row in found
            )
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def read_folder_entries(
        self, tree: str, wanted: tuple[str, ...]
    ) -> dict[str, tuple[TreeEntry, ...]] | CannotTell:
        """The entries of those folders (`git_objects.parent_folders`) in that tree, as far as they exist."""
        found: dict[str, tuple[TreeEntry, ...]] = {}
        for folder in wanted:
            above, _, name = folder.rpartition("/")
            here = next((entry for entry in found.get(above, ()) if folder and entry.name == name), None)
            if folder and here is None:
                continue
            if here is not None and not here.is_tree:
                return CannotTell(code=ErrorCode.FOLDER_TAKEN)
            entries = await self._read_tree_entries(tree if here is None else here.sha)
            if isinstance(entries, CannotTell):
                return entries
            found[folder] = entries
        return found

    async def pulls(self, branch: str) -> tuple[PullRequestRow, ...] | CannotTell:
        """Every pull request from that branch of this repository, open or not."""
        owner = self.full_name.partition("/")[0]
        asked = {"head": f"{owner}:{branch}", "state": "all", "per_page": str(PER_PAGE)}
        found = await self._get_json("/pulls", asked)
        if not isinstance(found, list):
            return _replica_lag_result(found)
        try:
            rows = tuple(parse_pull(row) for row in found)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        wanted = (branch, self.full_name.lower())
        return tuple(row for row in rows if (row.head_branch, row.head_repository.lower()) == wanted)

    async def open_pulls(self, limit: int) -> tuple[PullRequestRow, ...] | CannotTell:
        """Return the newest open pull requests up to the limit, including those from forks."""
        rows = await self._read_all_pages("/pulls", {"state": "open"}, limit)
        try:
            return rows if isinstance(rows, CannotTell) else tuple(map(parse_pull, rows))
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def list_branch_heads(self, folder: str, limit: int) -> tuple[tuple[str, str], ...] | CannotTell:
        """Return (name, commit) for the branches under a prefix, up to the limit."""
        rows = await self._read_all_pages(f"/git/matching-refs/heads/{quote(folder)}/", {}, limit)
        if isinstance(rows, CannotTell):
            return rows
        try:
            found = (
                (text_field(_require_object(row), "ref"), text_field(_require_object(row), "object", "sha"))
                for row in rows
            )
            return tuple((ref.removeprefix("refs/heads/"), sha) for ref, sha in found)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def read_pull_request(self, number: str) -> PullRequestRow | CannotTell:
        """One pull request; they are never deleted."""
        found = await self._get_object(f"/pulls/{quote(number)}")
        if not isinstance(found, dict):
            return _replica_lag_result(found)
        try:
            return parse_pull(found)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def check_access(self) -> CannotTell | None:
        """Return None if the token has access and can read branches, so that a 404 proves absence."""
        found = await self._read_pushable_repository()
        if isinstance(found, CannotTell):
            return found
        base = await self.head(self._base_branch)
        if isinstance(base, NotFound):
            return CannotTell(code=ErrorCode.BASE_BRANCH_MISSING)
        return base if isinstance(base, CannotTell) else None

    async def find_obstacle(self) -> CannotTell | None:
        """Return why archiving cannot work, as far as reads show it."""
        found = await self._read_pushable_repository()
        if not isinstance(found, CannotTell) and found.get("archived") is True:
            return CannotTell(code=ErrorCode.REPOSITORY_ARCHIVED)
        return await self.check_access()

    async def is_public(self) -> bool:
        """Whether GitHub says that anyone can read the repository."""
        found = await self._get_object("")
        return isinstance(found, dict) and found.get("private") is False

    async def try_write(self) -> CannotTell | None:
        """Return None if the token may write, which no read shows.

        It asks for a branch at a commit that does not exist. GitHub checks the permission first, and creates nothing.
        """
        body = json_body(_IMPOSSIBLE_BRANCH)
        reply = await self._system.try_request("POST", f"{self.path}/git/refs", body, "application/json")
        if isinstance(reply, NoReply):
            return CannotTell(code=reply.code)
        if reply.status == 422:
            return None
        failure = _classify_failed_read(reply)
        return CannotTell(code=ErrorCode.NOT_PERMITTED) if isinstance(failure, NotFound) else failure

    async def _read_pushable_repository(self) -> JsonObject | CannotTell:
        """Return the repository if the token's owner may push. GitHub never reports `push` for an App's token."""
        found = await self._get_object("")
        if not isinstance(found, dict):
            return CannotTell(code=ErrorCode.NOT_AUTHORISED) if isinstance(found, NotFound) else found
        permissions = found.get("permissions")
        may_push = isinstance(permissions, dict) and permissions.get("push") is True
        return found if may_push or self._app else CannotTell(code=ErrorCode.NOT_AUTHORISED)

    async def _read_tree_entries(self, sha: str) -> tuple[TreeEntry, ...] | CannotTell:
        found = await self._get_object(f"/git/trees/{quote(sha)}")
        if not isinstance(found, dict):
            return _replica_lag_result(found)
        rows = found.get("tree")
        if found.get("truncated") is True:
            return CannotTell(code=ErrorCode.TREE_TOO_LARGE)
        try:
            if not isinstance(rows, list):
                raise UnreadableResponse
            return tuple(_parse_tree_entry(_require_object(row)) for row in rows)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def _read_all_pages(self, path: str, params: Mapping[str, str], limit: int) -> list[JsonValue] | CannotTell:
        """Read a list page by page. An unpaginated endpoint returns the whole list for every page."""
        found: list[JsonValue] = []
        last: list[JsonValue] = []
        for page in range(1, limit // PER_PAGE + 2):
            rows = await self._get_json(path, {**params, "per_page": str(PER_PAGE), "page": str(page)})
            if not isinstance(rows, list):
                return _replica_lag_result(rows)
            if rows != last:
                found += rows
            if rows == last or len(rows) < PER_PAGE:
                break
            last = rows
        return found[:limit]

    async def _get_object(self, path: str) -> JsonObject | NotFound | CannotTell:
        found = await self._get_json(path)
        return CannotTell(code=ErrorCode.UNREADABLE_ANSWER) if isinstance(found, list) else found

    async def _get_json(
        self, path: str, params: Mapping[str, str] | None = None
    ) -> JsonObject | list[JsonValue] | NotFound | CannotTell:
        reply = await self._system.get(self.path + path, params)
        if isinstance(reply, NoReply):
            return CannotTell(code=reply.code)
        if reply.status != 200:
            return _classify_failed_read(reply)
        try:
            value = parse_json(reply.body)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return value if isinstance(value, dict | list) else CannotTell(code=ErrorCode.UNREADABLE_ANSWER)


def _classify_failed_read(reply: Reply) -> NotFound | CannotTell:
    refused = classify_refusal(reply)
    if refused is None:
        return CannotTell(
            code=f"http_{reply.status}", retry_after_s=reply.retry_after_s, message=_refusal_message(reply)
        )
    if refused.code == ErrorCode.REPOSITORY_NOT_FOUND:
        return NotFound()
    return CannotTell(code=refused.code, retry_after_s=refused.retry_after_s, message=refused.message)


def _replica_lag_result(found: JsonObject | list[JsonValue] | NotFound | CannotTell) -> CannotTell:
    if isinstance(found, CannotTell):
        return found
    return CannotTell(code=ErrorCode.NOT_YET_VISIBLE if isinstance(found, NotFound) else ErrorCode.UNREADABLE_ANSWER)


def _require_object(value: JsonValue) -> JsonObject:
    if not isinstance(value, dict):
        raise UnreadableResponse
    return value


def _parse_tree_entry(row: JsonObject) -> TreeEntry:
    return TreeEntry(name=text_field(row, "path"), mode=text_field(row, "mode"), sha=text_field(row, "sha"))


def parse_pull(value: JsonValue) -> PullRequestRow:
    """Parse a pull request. Raises UnreadableResponse."""
    row = _require_object(value)
    number, head, body = row.get("number"), _require_object(row.get("head")), row.get("body")
    if isinstance(number, bool) or not isinstance(number, int):
        raise UnreadableResponse
    repository = head.get("repo")  # null when a fork was deleted
    return PullRequestRow(
        number=number,
        state=text_field(row, "state"),
        merged=isinstance(row.get("merged_at"), str),
        head_sha=text_field(head, "sha"),
        head_branch=text_field(head, "ref"),
        head_repository=text_field(repository, "full_name") if isinstance(repository, dict) else "",
        body=body if isinstance(body, str) else "",
        page=text_field(row, "html_url"),
    )
