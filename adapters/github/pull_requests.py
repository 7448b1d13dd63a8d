"""Opens, closes and looks up pull requests for the `Repository` port.

Our marker is an HTML comment in the body. GitHub refuses a second open pull request for a branch; that refusal triggers
a lookup to find out whose the first one is.
"""

from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.github.markers import marker_comment
from adapters.github.rest import (
    GitHubReader,
    PullRequestRow,
    classify_failed_write,
    json_body,
    parse_error_body,
    parse_pull,
)
from adapters.http.responses import Reply, UnreadableResponse, parse_object
from adapters.http.system import HttpSystem
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.ports import PullRequest


class PullRequests:
    """The pull requests of one repository."""

    def __init__(self, system: HttpSystem, read: GitHubReader, base_branch: str) -> None:
        self._system, self._read, self._base_branch = system, read, base_branch

    def open(self, request: PullRequest) -> Prepared:
        """Open a pull request from the version branch to the base branch."""
        fields = {
            "title": request.title,
            "body": f"{request.body}\n\n{marker_comment(request.marker)}",
            "head": request.branch,
            "base": self._base_branch,
        }
        return self._system.write("POST", f"{self._read.path}/pulls", json_body(fields), judge=_classify_open_response)

    async def observe(self, request: PullRequest) -> LookupResult:
        """Look up pull requests from the version's branch, in any state."""
        rows = await self._read.pulls(request.branch)
        if isinstance(rows, CannotTell):
            return rows
        ours = sorted((row for row in rows if marker_comment(request.marker) in row.body), key=lambda row: row.number)
        standing = [row for row in ours if row.state == "open" or row.merged]
        if standing:
            first = standing[0]
            if first.head_sha != request.commit:
                return Foreign(code="pushed_to", receipt=_pull_request_receipt(first))
            unedited = tuple(
                _pull_request_receipt(r) for r in standing if not r.merged and r.head_sha == request.commit
            )
            return Present(receipt=_pull_request_receipt(first), rows=len(standing), unedited=unedited)
        if ours:
            return Foreign(code="closed", receipt=_pull_request_receipt(ours[0]))
        if others := [row for row in rows if row.state == "open"]:
            return Foreign(code="not_ours", receipt=_pull_request_receipt(others[0]))
        return await self._read.check_access() or Absent()

    def close(self, number: str) -> Prepared:
        """Close the pull request without merging."""
        if not number.isdecimal():
            raise Unprepared(FailureClass.PERMANENT, "malformed_number")
        path = f"{self._read.path}/pulls/{quote(number)}"
        return self._system.write(
            "PATCH", path, json_body({"state": "closed"}), judge=lambda r: _classify_close_response(r, number)
        )

    async def observe_closed(self, number: str, commit: str) -> LookupResult:
        """Look up a pull request by number."""
        row = await self._read.read_pull_request(number)
        if isinstance(row, CannotTell):
            return row
        if row.merged:
            return Foreign(code="merged", receipt=_pull_request_receipt(row))
        if row.state == "closed":
            return Present(receipt=_pull_request_receipt(row))
        return Absent(receipt=_pull_request_receipt(row)) if row.head_sha == commit else Foreign(code="pushed_to")


def _pull_request_receipt(row: PullRequestRow) -> Receipt:
    state = "merged" if row.merged else row.state
    return Receipt(resource_id=str(row.number), version=row.head_sha, reference=row.page, data={"state": state})


def _classify_open_response(reply: Reply) -> WriteOutcome:
    if reply.status == 201:
        return Landed(receipt=_pull_request_receipt(parse_pull(parse_object(reply.body))))
    problem = parse_error_body(reply) if reply.status == 422 else None
    if problem is not None and problem.mentions("a pull request already exists"):
        # Created by our earlier attempt or by someone else; the lookup decides.
        return Lost(code=ErrorCode.ALREADY_EXISTS)
    if problem is not None and problem.mentions("no commits between", "head:invalid"):
        return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NOT_YET_VISIBLE)
    if problem is not None and problem.mentions("base:invalid"):
        return Refused(failure=FailureClass.PERMANENT, code=ErrorCode.BASE_BRANCH_MISSING)
    return classify_failed_write(reply)


def _classify_close_response(reply: Reply, number: str) -> WriteOutcome:
    if reply.status != 200:
        return classify_failed_write(reply)
    row = parse_pull(parse_object(reply.body))
    if str(row.number) != number:
        raise UnreadableResponse
    return Landed(receipt=_pull_request_receipt(row)) if row.state == "closed" else Lost(code="not_closed")
