"""The `Repository` port over GitHub's Git database API.

A version is a branch with one commit on top of the base branch. The tree and commit are content-addressed: their hashes
are computed first (`adapters.github.git_objects`), they are not visible, and storing them twice changes nothing.
Creating the branch is the effect. It is sent last, on the connection opened before the fence. A branch name can be
created only once, so the name is our key.

A branch is ours if its head is in the journal or has our marker as a trailer. Any other head is Foreign: `pushed_to` if
our commit is an ancestor, otherwise `branch_taken`. A 404 proves absence only if the token has access to the repository
and can read its base branch.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.github.diagnostics import APP_NOTE, diagnose
from adapters.github.git_objects import (
    FILE_MODE,
    Commit,
    CommitAuthor,
    blob_sha,
    commit_message,
    marker_in_commit,
    parent_folders,
    tree_sha_with_files,
)
from adapters.github.markers import MarkedObjectLister
from adapters.github.pull_requests import PullRequests
from adapters.github.rest import (
    GitHubReader,
    NotFound,
    classify_failed_write,
    json_body,
    parse_error_body,
    unprepared_error,
)
from adapters.github.system import GitHubSystem
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import Reply, UnreadableResponse, parse_object, text_field
from adapters.http.system import CONNECT_S, READ_S
from adapters.http.writes import PlannedRequest, PreparatoryRequest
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
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import ContentVersion, Listing, PullRequest, Severity, Symptom

CLOUD: Final = "https://api.github.com"
APP_PREFIX: Final = "ghs_"
"""How GitHub App installation tokens begin."""
WITHIN_S: Final = 10.0
"""How long after its fence the last request of a write may begin."""
_PUBLIC: Final = Symptom(
    code="repository_public",
    severity=Severity.WARNING,
    detail="the repository is public, so anyone can read an article on its branch before it is approved",
    fix="Make the repository private, or change repo in [github].",
)
_OWNER: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,38})")
_REPO: Final = re.compile(r"[A-Za-z0-9._-]{1,100}")
_PART: Final = r"[A-Za-z0-9_-][A-Za-z0-9._-]{0,99}"
_PATH: Final = re.compile(rf"(?!.*\.\.){_PART}(?:/{_PART}){{0,9}}")
_EDGE: Final = r"""[^\x00-\x20\x7f.,:;<>"'\\]"""
"""Characters that Git keeps at the ends of a name. It strips others, which would change the commit's SHA."""
_PERSON: Final = re.compile(rf"(?=.{{1,100}}$){_EDGE}(?:[^\x00-\x1f\x7f<>]*{_EDGE})?")


@dataclass(frozen=True, slots=True, kw_only=True)
class ArchiveSettings:
    """The repository and folder that store versions, and the commit author. Raises ValueError."""

    owner: str
    repo: str
    base_branch: str = "main"
    folder: str = "remit"
    author_name: str = "Remit"
    author_email: str = "remit@remit.invalid"

    def __post_init__(self) -> None:
        shapes = (
            ("owner", _OWNER, self.owner),
            ("repo", _REPO, self.repo),
            ("base_branch", _PATH, self.base_branch),
            ("folder", _PATH, self.folder),
            ("author_name", _PERSON, self.author_name),
            ("author_email", _PERSON, self.author_email),
        )
        wrong = [name for name, shape, value in shapes if not shape.fullmatch(value)]
        if wrong:
            raise ValueError(f"{wrong[0]} is empty, too long or contains characters that Git does not allow")


class GitHubRepository:
    """One repository. `url` is https://api.github.com, or https://HOST/api/v3 for Enterprise Server.

    within_s: how long after its fence the last request of a write may begin; it counts towards quiescence.
    """

    system = "github"

    def __init__(
        self,
        url: str,
        token: str,
        archive: ArchiveSettings,
        bounds: Bounds,
        *,
        within_s: float = WITHIN_S,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
    ) -> None:
        self._system = GitHubSystem(
            url, token, bounds=bounds, connect_s=connect_s, read_s=read_s, ca_file=ca_file, network=network
        )
        self._app = token.startswith(APP_PREFIX)
        self._archive, self._within_s = archive, within_s
        self._identity = CommitAuthor(name=archive.author_name, email=archive.author_email)
        self._read = GitHubReader(self._system, archive.owner, archive.repo, archive.base_branch, app=self._app)
        self._pulls = PullRequests(self._system, self._read, archive.base_branch)
        self._marks = MarkedObjectLister(self._read)
        self._page = f"{web_url(self._system.url)}/{self._read.full_name}/tree"

    @property
    def bounds(self) -> Bounds:
        return self._system.bounds

    async def probe(self) -> tuple[Symptom, ...]:
        found = [await diagnose(self._read, self._archive.base_branch)]
        if found[0].severity is not Severity.PROBLEM and await self.is_public():
            found.append(_PUBLIC)
        if self._app:
            found.append(APP_NOTE)
        return tuple(found)

    async def is_public(self) -> bool:
        """Whether GitHub says that anyone can read the repository."""
        return await self._read.is_public()

    async def aclose(self) -> None:
        """Close the pooled connections."""
        await self._system.aclose()

    async def archive(self, version: ContentVersion) -> Prepared:
        base = await self._read.head(self._archive.base_branch)
        if isinstance(base, NotFound):
            raise unprepared_error(await self._read.check_access() or CannotTell(code=ErrorCode.BASE_BRANCH_MISSING))
        below = base if isinstance(base, CannotTell) else await self._read.commit(base)
        if isinstance(below, CannotTell):
            raise unprepared_error(below)
        files = self._files_by_path(version)
        folders = await self._read.read_folder_entries(below.tree, parent_folders(files))
        if isinstance(folders, CannotTell):
            raise unprepared_error(folders)
        commit = Commit(
            tree=tree_sha_with_files(folders, files),
            parent=below.sha,
            identity=self._identity,
            at_s=version.date_s,
            message=commit_message(version.subject, version.marker, version.artifact_hash),
        )
        return self._prepare_archive_requests(version, below.tree, files, commit)

    async def observe_archived(self, version: ContentVersion, *, known_commit: str | None) -> LookupResult:
        head = await self._read.head(version.branch)
        if isinstance(head, CannotTell):
            return head
        if isinstance(head, NotFound):
            return await self._read.check_access() or Absent()
        ours = self._commit_receipt(version, head)
        if head == known_commit:
            return Present(receipt=ours, unedited=(ours,))
        commit = await self._read.commit(head)
        if isinstance(commit, CannotTell):
            return commit
        if known_commit is None and marker_in_commit(commit.message) == version.marker:
            differing = await self._differing_files(commit.tree, version)
            if isinstance(differing, CannotTell):
                return differing
            unedited = () if differing else (ours,)
            return Present(receipt=ours, complete=not differing, difference=differing, unedited=unedited)
        return await self._classify_unexpected_head(version, head, known_commit)

    def delete_branch(self, *, branch: str) -> Prepared:
        path = f"{self._read.path}/git/refs/heads/{quote(branch)}"
        return self._system.write("DELETE", path, b"", judge=lambda reply: classify_delete_response(reply, branch))

    async def observe_deleted(self, *, branch: str, commit: str) -> LookupResult:
        head = await self._read.head(branch)
        if isinstance(head, CannotTell):
            return head
        if isinstance(head, NotFound):
            return await self._read.check_access() or Present(receipt=_deleted_branch_receipt(branch))
        seen = Receipt(resource_id=branch, version=head, data={"status": "standing"})
        return Absent(receipt=seen) if head == commit else Foreign(code="pushed_to", receipt=seen)

    def open_pull_request(self, request: PullRequest) -> Prepared:
        return self._pulls.open(request)

    async def observe_pull_request(self, request: PullRequest) -> LookupResult:
        return await self._pulls.observe(request)

    def close_pull_request(self, *, number: str) -> Prepared:
        return self._pulls.close(number)

    async def observe_closed(self, *, number: str, commit: str) -> LookupResult:
        return await self._pulls.observe_closed(number, commit)

    async def marked(self, limit: int) -> Listing | CannotTell:
        """Branches of versions, and open pull requests."""
        return await self._marks.list_marked_objects(limit)

    def _files_by_path(self, version: ContentVersion) -> dict[str, str]:
        return {f"{self._archive.folder}/{file.path}": file.content for file in version.files}

    def _prepare_archive_requests(
        self, version: ContentVersion, base_tree: str, files: Mapping[str, str], commit: Commit
    ) -> Prepared:
        entries = [{"path": p, "mode": FILE_MODE, "type": "blob", "content": c} for p, c in sorted(files.items())]
        signed = self._identity.fields(commit.at_s)
        as_commit = {
            "message": commit.message,
            "tree": commit.tree,
            "parents": [commit.parent],
            "author": signed,
            "committer": signed,
        }
        git, names = f"{self._read.path}/git", commit.possible_shas()
        tree = {"base_tree": base_tree, "tree": entries}
        preparations = (
            PreparatoryRequest(
                request=self._build_post_request(f"{git}/trees", tree),
                made=lambda reply: _stored_sha(reply, (commit.tree,)),
            ),
            PreparatoryRequest(
                request=self._build_post_request(f"{git}/commits", as_commit),
                made=lambda reply: _stored_sha(reply, names),
            ),
        )
        ref = f"refs/heads/{version.branch}"
        branches = {name: self._build_post_request(f"{git}/refs", {"ref": ref, "sha": name}) for name in names}
        return self._system.write_in_turn(
            preparations,
            branches,
            judge=lambda reply: self._classify_branch_response(reply, version, names),
            within_s=self._within_s,
        )

    def _build_post_request(self, path: str, fields: Mapping[str, object]) -> PlannedRequest:
        return self._system.plan("POST", path, json_body(fields))

    def _classify_branch_response(self, reply: Reply, version: ContentVersion, names: tuple[str, ...]) -> WriteOutcome:
        if reply.status == 201:
            made = text_field(parse_object(reply.body), "object", "sha")
            if made not in names:
                raise UnreadableResponse
            return Landed(receipt=self._commit_receipt(version, made))
        problem = parse_error_body(reply) if reply.status == 422 else None
        if problem is not None and problem.mentions("reference already exists"):
            # Created by our earlier attempt or by someone else; the lookup decides.
            return Lost(code=ErrorCode.ALREADY_EXISTS)
        if problem is not None and problem.mentions("object does not exist"):
            return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NOT_YET_VISIBLE)
        return classify_failed_write(reply)

    def _commit_receipt(self, version: ContentVersion, commit: str) -> Receipt:
        data = {"commit_sha": commit, "branch": version.branch, "artifact_hash": version.artifact_hash}
        page = f"{self._page}/{quote(version.branch)}"
        return Receipt(resource_id=version.branch, version=commit, reference=page, data=data)

    async def _differing_files(self, tree: str, version: ContentVersion) -> tuple[str, ...] | CannotTell:
        """Return the files that are missing from the tree or differ."""
        files = self._files_by_path(version)
        folders = await self._read.read_folder_entries(tree, parent_folders(files))
        if isinstance(folders, CannotTell):
            return folders
        found = {f"{folder}/{entry.name}": entry.sha for folder, entries in folders.items() for entry in entries}
        return tuple(path for path, content in sorted(files.items()) if found.get(path) != blob_sha(content))

    async def _classify_unexpected_head(
        self, version: ContentVersion, head: str, known_commit: str | None
    ) -> LookupResult:
        receipt = Receipt(resource_id=version.branch, version=head)
        if known_commit is not None:
            return Foreign(code="pushed_to", receipt=receipt)
        below = await self._read.history(head)
        if isinstance(below, CannotTell):
            return below
        ours = any(marker_in_commit(message) == version.marker for _, message in below)
        return Foreign(code="pushed_to" if ours else "branch_taken", receipt=receipt)


def web_url(url: str) -> str:
    """Return the web URL that corresponds to an API URL."""
    return "https://github.com" if url == CLOUD else url.removesuffix("/api/v3")


def _stored_sha(reply: Reply, names: tuple[str, ...]) -> str | WriteOutcome:
    """Return the stored object's SHA, which must be one that we computed."""
    if reply.status != 201:
        return classify_failed_write(reply)
    name = text_field(parse_object(reply.body), "sha")
    return name if name in names else Refused(failure=FailureClass.PERMANENT, code="stored_differently")


def classify_delete_response(reply: Reply, branch: str) -> WriteOutcome:
    problem = parse_error_body(reply)
    missing = problem is not None and problem.mentions(
        "not found" if reply.status == 404 else "reference does not exist"
    )
    if reply.status == 204 or (reply.status in (404, 422) and missing):
        return Landed(receipt=_deleted_branch_receipt(branch))
    return classify_failed_write(reply)


def _deleted_branch_receipt(branch: str) -> Receipt:
    return Receipt(resource_id=branch, data={"status": "deleted"})
