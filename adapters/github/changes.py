"""Reads and writes for changing files through a pull request, and for merging one.

Reads raise Unprepared if GitHub gives no usable response. Everything is read by SHA, so a push cannot change what a
diff is about.
"""

import base64
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Final
from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.github.git_objects import TreeEntry, parent_folders
from adapters.github.merge_conditions import MergeConditionsReader
from adapters.github.pull_requests import PullRequests
from adapters.github.repository import APP_PREFIX, classify_delete_response, web_url
from adapters.github.rest import (
    NotFound,
    PullRequestRow,
    classify_failed_write,
    classify_refusal,
    json_body,
    parse_error_body,
    parse_pull,
    unprepared_error,
)
from adapters.github.system import GitHubSystem
from adapters.http.network import NetworkSettings
from adapters.http.responses import JsonObject, Reply, UnreadableResponse, parse_object, text_field
from execution.core.outcomes import CannotTell, FailureClass, Landed, Lost, Receipt, Refused, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.intents.excerpts import excerpt

BOUNDS: Final = Bounds(max_run_s=10, max_run_source="GitHub's documentation: Troubleshooting the REST API, Timeouts")
COMPARED_FILES_MAX: Final = 300
"""GitHub lists no more files in a comparison."""
_NOT_MERGED: Final = (405, 409, 422)


@dataclass(frozen=True, slots=True, kw_only=True)
class PullRequestDetails:
    row: PullRequestRow
    title: str
    base_branch: str
    is_draft: bool
    is_mergeable: bool | None
    """False if there are conflicts, and None while GitHub is working that out."""
    merge_state: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangedFile:
    """`former_path` differs from `path` if the file was renamed."""

    path: str
    former_path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The files that a commit changes, since the last commit that it shares with the base branch."""

    merge_base: str
    files: tuple[ChangedFile, ...]


class RepositoryChanges(MergeConditionsReader):
    """One repository, named `OWNER/REPO`, and the branch into which changes go. Raises ValueError for a bad URL."""

    def __init__(self, url: str, token: str, repository: str, base_branch: str, network: NetworkSettings) -> None:
        owner, _, repo = repository.partition("/")
        system = GitHubSystem(url, token, bounds=BOUNDS, network=network)
        super().__init__(system, owner, repo, base_branch, app=token.startswith(APP_PREFIX))
        self.pull_requests = PullRequests(system, self, base_branch)

    async def aclose(self) -> None:
        await self._system.aclose()

    async def branch_head(self, branch: str) -> str | None:
        """Return None only if the token could have seen the branch."""
        head = await self.head(branch)
        if not isinstance(head, NotFound):
            return known(head)
        if obstacle := await self.check_access():
            raise unprepared_error(obstacle)
        return None

    async def base_head(self) -> str:
        head = await self.branch_head(self._base_branch)
        if head is None:
            raise unprepared_error(CannotTell(code=ErrorCode.NOT_YET_VISIBLE))
        return head

    async def entries(self, commit: str, paths: Sequence[str]) -> dict[str, TreeEntry]:
        """Return what the commit has at those paths, and at the folders that lead to them."""
        trees = {"": known(await self.commit(commit)).tree}
        found: dict[str, TreeEntry] = {}
        for folder in parent_folders(paths):
            if folder not in trees:
                continue
            for entry in known(await self._read_tree_entries(trees[folder])):
                path = f"{folder}/{entry.name}".removeprefix("/")
                found[path] = entry
                if entry.is_tree:
                    trees[path] = entry.sha
        return found

    async def text(self, blob: str) -> str | None:
        """Return a file's content, or None if it is too large to read or is not UTF-8 text."""
        found = await self._get_object(f"/git/blobs/{quote(blob)}")
        if isinstance(found, CannotTell) and found.code == ErrorCode.ANSWER_TOO_LARGE:
            return None
        with _reading():
            content = base64.b64decode(text_field(_existing(found), "content"))
        try:
            return None if b"\0" in content else content.decode()
        except UnicodeError:
            return None

    async def details(self, number: int) -> PullRequestDetails | None:
        """Return None if the repository has no such pull request."""
        found = await self._get_object(f"/pulls/{number}")
        if isinstance(found, NotFound):
            await self.base_head()  # raises if the token has no access
            return None
        pull = known(found)
        mergeable = pull.get("mergeable")
        with _reading():
            return PullRequestDetails(
                row=parse_pull(pull),
                title=text_field(pull, "title"),
                base_branch=text_field(pull, "base", "ref"),
                is_draft=pull.get("draft") is True,
                is_mergeable=mergeable if isinstance(mergeable, bool) else None,
                merge_state=str(pull.get("mergeable_state")),
            )

    async def compare(self, head: str) -> Comparison:
        """GitHub lists the files on the first page, whatever its number of commits."""
        path = f"/compare/{await self.base_head()}...{quote(head)}"
        found = _existing(await self._get_json(path, {"per_page": "1"}))
        with _reading():
            rows = found.get("files")
            if not isinstance(rows, list):
                raise UnreadableResponse
            files = tuple(map(_changed_file, rows))
            return Comparison(merge_base=text_field(found, "merge_base_commit", "sha"), files=files)

    async def store_tree(self, parent: str, files: Sequence[Mapping[str, Any]]) -> Prepared:
        """Store the parent commit's tree with these entries. The receipt has the parent, for the commit."""
        fields = {"base_tree": known(await self.commit(parent)).tree, "tree": files}
        judge = partial(_classify_stored_object, {"parent": parent})
        return self._system.write("POST", f"{self.path}/git/trees", json_body(fields), judge=judge)

    def store_commit(self, tree: str, parent: str, message: str) -> Prepared:
        fields = {"message": message, "tree": tree, "parents": [parent]}
        judge = partial(_classify_stored_object, {})
        return self._system.write("POST", f"{self.path}/git/commits", json_body(fields), judge=judge)

    def create_branch(self, branch: str, commit: str) -> Prepared:
        """This cannot move a branch that exists."""
        fields = {"ref": f"refs/heads/{branch}", "sha": commit}
        judge = partial(_classify_created_branch, self.branch_receipt(branch, commit))
        return self._system.write("POST", f"{self.path}/git/refs", json_body(fields), judge=judge)

    def branch_receipt(self, branch: str, commit: str) -> Receipt:
        page = f"{web_url(self._system.url)}/{self.full_name}/tree/{quote(branch)}"
        return Receipt(resource_id=branch, version=commit, reference=page)

    def delete_branch(self, branch: str) -> Prepared:
        path = f"{self.path}/git/refs/heads/{quote(branch)}"
        return self._system.write("DELETE", path, b"", judge=lambda reply: classify_delete_response(reply, branch))

    def merge(self, number: int, head: str, method: str) -> Prepared:
        """GitHub refuses the merge if the pull request has another head."""
        fields = {"sha": head, "merge_method": method}
        judge = partial(_classify_merge, Receipt(resource_id=str(number), version=head))
        return self._system.write("PUT", f"{self.path}/pulls/{number}/merge", json_body(fields), judge=judge)


def known[T](found: T | CannotTell) -> T:
    """Return the result of a read. Raises Unprepared if it failed."""
    if isinstance(found, CannotTell):
        raise unprepared_error(found)
    return found


def _existing(found: Any) -> JsonObject:
    """Return an object that GitHub has just referred to."""
    if isinstance(found, dict):
        return found
    code = ErrorCode.NOT_YET_VISIBLE if isinstance(known(found), NotFound) else ErrorCode.UNREADABLE_ANSWER
    raise unprepared_error(CannotTell(code=code))


def _message_of(reply: Reply) -> str:
    return excerpt(text_field(parse_object(reply.body), "message"), ())


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except UnreadableResponse, ValueError:
        raise unprepared_error(CannotTell(code=ErrorCode.UNREADABLE_ANSWER)) from None


def _changed_file(row: object) -> ChangedFile:
    if not isinstance(row, dict):
        raise UnreadableResponse
    path = text_field(row, "filename")
    is_renamed = row.get("status") == "renamed"
    return ChangedFile(path=path, former_path=text_field(row, "previous_filename") if is_renamed else path)


def _classify_stored_object(data: Mapping[str, str], reply: Reply) -> WriteOutcome:
    if reply.status != 201:
        return _classify_invalid_request(reply)
    return Landed(receipt=Receipt(resource_id=text_field(parse_object(reply.body), "sha"), data=dict(data)))


def _classify_created_branch(receipt: Receipt, reply: Reply) -> WriteOutcome:
    if reply.status == 201:
        if text_field(parse_object(reply.body), "object", "sha") != receipt.version:
            raise UnreadableResponse
        return Landed(receipt=receipt)
    problem = parse_error_body(reply) if reply.status == 422 else None
    if problem is not None and problem.mentions("reference already exists"):
        # Created by our earlier attempt or by someone else; the lookup decides.
        return Lost(code=ErrorCode.ALREADY_EXISTS)
    if problem is not None and problem.mentions("object does not exist"):
        return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NOT_YET_VISIBLE)
    return _classify_invalid_request(reply)


def _classify_invalid_request(reply: Reply) -> WriteOutcome:
    """An agent chose these names and paths, so GitHub's validation is a refusal that the agent can correct."""
    if reply.status == 422 and parse_error_body(reply) and classify_refusal(reply) is None:
        return Refused(failure=FailureClass.BUSINESS, code="rejected", message=_message_of(reply))
    return classify_failed_write(reply)


def _classify_merge(receipt: Receipt, reply: Reply) -> WriteOutcome:
    if reply.status == 200:
        if parse_object(reply.body).get("merged") is not True:
            raise UnreadableResponse
        return Landed(receipt=receipt)
    if reply.status in _NOT_MERGED and (problem := parse_error_body(reply)):
        if problem.mentions("base branch was modified"):  # another merge came first, and the same head can follow it
            return Refused(failure=FailureClass.TRANSIENT, code="not_mergeable", message=_message_of(reply))
        return Refused(failure=FailureClass.BUSINESS, code="not_mergeable", message=_message_of(reply))
    return classify_failed_write(reply)
