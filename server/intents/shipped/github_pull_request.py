"""Changes several files in one commit on a new branch, and opens a pull request.

The tree and the commit are invisible until the branch points to them, so storing them twice is harmless.
"""

from functools import partial
from typing import Annotated, Final, Self

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, model_validator

from _remit.error_codes import ErrorCode
from adapters.github.changes import RepositoryChanges, known
from adapters.github.git_objects import FILE_MODE, TreeEntry, blob_sha, parent_folders
from adapters.github.markers import marker_comment
from execution.core.calls.readings import Reading
from execution.core.outcomes import Absent, LookupResult
from execution.core.request import Prepared
from execution.intents.model import Check, Compensation, Conflict, Context, Intent, Rejected, Result, Step
from execution.intents.previews.change_results import LISTED_CHANGES_MAX
from execution.intents.previews.compare import require_safe_write
from execution.ports import BRANCHES, PullRequest
from server.configuration.loader import Config
from server.intents.shipped.github import (
    BranchName,
    FileDiff,
    FileVersion,
    Settings,
    connect,
    read_version,
    show_files,
)

_FILES_FIELD: Final = "remit_files"
"""The digest of the files that the diff was made against."""
_EDITABLE_MODES: Final = (FILE_MODE, "100755")


def _valid_path(path: str) -> str:
    parts = path.lower().split("/")
    has_odd_part = any(part != part.strip() or part.rstrip(".") in ("", ".git") for part in parts)
    if has_odd_part or "\\" in path or not path.isprintable():
        raise ValueError("must be a path from the repository's root, such as docs/index.md, without . or .. or .git")
    return path


class File(BaseModel):
    model_config = ConfigDict(extra="forbid")

    path: Annotated[str, Field(max_length=500), AfterValidator(_valid_path)]
    content: str | None = Field(None, description="The file's whole new text.")
    delete: bool = Field(False, description="Delete the file, instead of giving content.")

    @model_validator(mode="after")
    def _has_one_action(self) -> Self:
        if self.delete == (self.content is not None):
            raise ValueError("needs either content or delete")
        return self


class Arguments(BaseModel):
    branch: BranchName = Field(description="The name of a new branch. Proposals with the same branch are one command.")
    title: str = Field(pattern=r"^\S[^\r\n]*$", max_length=250, description="For the pull request and its commit.")
    body: str = Field("", max_length=60_000, description="The pull request's description.")
    files: list[File] = Field(min_length=1, max_length=LISTED_CHANGES_MAX)

    @property
    def paths(self) -> list[str]:
        return [file.path for file in self.files]

    @model_validator(mode="after")
    def _has_distinct_paths(self) -> Self:
        if len(set(self.paths) - set(parent_folders(self.paths))) < len(self.files):
            raise ValueError("a path is given twice, or is the folder of another")
        if self.branch.split("/")[0] == BRANCHES.rstrip("/"):
            raise ValueError(f"branches below {BRANCHES.rstrip('/')}/ are reserved for archived articles")
        return self


Call = Context[Arguments, RepositoryChanges]


async def _is_branch_new(ctx: Call) -> bool:
    """check that the branch does not exist"""
    return await ctx.client.branch_head(ctx.args.branch) is None


async def _are_paths_usable(ctx: Call) -> bool:
    """check that the paths are ordinary files"""
    entries = await ctx.client.entries(await ctx.client.base_head(), ctx.args.paths)
    if not all(entries[folder].is_tree for folder in parent_folders(ctx.args.paths) if folder in entries):
        return False
    changes_something = False
    for file in ctx.args.files:
        entry = entries.get(file.path)
        if (entry is None and file.delete) or (entry is not None and entry.mode not in _EDITABLE_MODES):
            return False
        changes_something |= entry is None or file.content is None or entry.sha != blob_sha(file.content)
    return changes_something


async def _compare_files(ctx: Call) -> Result:
    """compare the files with the base branch"""
    entries = await ctx.client.entries(await ctx.client.base_head(), ctx.args.paths)
    diffs = []
    for file in ctx.args.files:
        before = await read_version(ctx.client, entries.get(file.path))
        require_safe_write(ctx, Reading.of(before and before.text), file.content)
        after = None if file.delete else FileVersion(_mode_of(entries.get(file.path)), file.content)
        diffs.append(FileDiff(path=file.path, before=before, after=after))
    fields = {_FILES_FIELD: _files_digest(ctx, entries)}
    return show_files(ctx, diffs, fields, advice="The arguments have each file's whole new text.")


def _files_digest(ctx: Call, entries: dict[str, TreeEntry]) -> str:
    return Reading.of([[entries[path].mode, entries[path].sha] for path in ctx.args.paths if path in entries]).digest


def _mode_of(entry: TreeEntry | None) -> str:
    return FILE_MODE if entry is None else entry.mode


async def _store_tree(ctx: Call) -> Prepared:
    """The base branch may have moved on, but the commit that becomes the parent must have the files that were shown."""
    parent = await ctx.client.base_head()
    entries = await ctx.client.entries(parent, ctx.args.paths)
    if _files_digest(ctx, entries) != ctx.results[ErrorCode.CURRENT_VALUE_CHANGED].data[_FILES_FIELD]:
        raise Rejected(ErrorCode.CURRENT_VALUE_CHANGED)
    files = []
    for file in ctx.args.files:
        value = {"sha": None} if file.delete else {"content": file.content}
        files.append({"path": file.path, "mode": _mode_of(entries.get(file.path)), "type": "blob", **value})
    return await ctx.client.store_tree(parent, files)


async def _store_commit(ctx: Call) -> Prepared:
    tree = ctx.results["tree"]
    return ctx.client.store_commit(tree.id, tree.data["parent"], ctx.args.title)


async def _create_branch(ctx: Call) -> Prepared:
    return ctx.client.create_branch(ctx.args.branch, ctx.results["commit"].id)


async def _find_branch(ctx: Call) -> Result | None:
    """Once the pull request is open, people push to its branch and delete it. That is no drift."""
    if ctx.results.keys() >= {"branch", "pull_request"} and "undo_branch" not in ctx.results:
        return ctx.results["branch"]
    head = await ctx.client.branch_head(ctx.args.branch)
    if head is None:
        return None
    if head != ctx.results["commit"].id:
        raise Conflict("branch_taken")
    return Result.of(ctx.client.branch_receipt(ctx.args.branch, head))


async def _delete_branch(ctx: Call) -> Prepared:
    return ctx.client.delete_branch(ctx.args.branch)


async def _own_head(ctx: Call) -> str | None:
    """Return the branch's head, or None if it is deleted. Raises Conflict if someone has pushed to it."""
    head = await ctx.client.branch_head(ctx.args.branch)
    if head not in (None, ctx.results["commit"].id):
        raise Conflict("pushed_to")
    return head


async def _is_branch_deleted(ctx: Call) -> bool:
    return await _own_head(ctx) is None


def _marker(ctx: Call) -> str:
    """The prefix keeps the audit of archived articles from taking this pull request for one of its orphans."""
    return f"intent-{ctx.key}"


async def _open_pull_request(ctx: Call) -> Prepared:
    args = ctx.args
    commit = ctx.results["commit"].id
    request = PullRequest(marker=_marker(ctx), branch=args.branch, commit=commit, title=args.title, body=args.body)
    return ctx.client.pull_requests.open(request)


async def _find_pull_request(ctx: Call) -> Result | None:
    """A pull request that was merged, closed or edited since was still opened."""
    if opened := ctx.results.get("pull_request"):
        row = known(await ctx.client.read_pull_request(opened.id))
        return Result(opened.id, url=row.page, version=row.head_sha)
    rows = known(await ctx.client.pulls(ctx.args.branch))
    for row in rows:
        if marker_comment(_marker(ctx)) in row.body:
            return Result(str(row.number), url=row.page, version=row.head_sha)
    if any(row.state == "open" for row in rows):
        raise Conflict("not_ours")
    return None


async def _close_pull_request(ctx: Call) -> Prepared:
    return ctx.client.pull_requests.close(ctx.results["pull_request"].id)


async def _is_pull_request_closed(ctx: Call) -> LookupResult:
    found = await ctx.client.pull_requests.observe_closed(ctx.results["pull_request"].id, ctx.results["commit"].id)
    if isinstance(found, Absent):
        await _own_head(ctx)  # a pull request shows a push only after a while
    return found


def intent(config: Config) -> Intent:
    """Return the intent. Its requests use the installation's proxy and certificates."""
    step = partial(Step, system="github")
    unusable = (
        "No file would change, a file to delete does not exist, or a path is a folder, a link or a submodule, or leads "
        "through one that is not a folder."
    )
    return Intent(
        "github_pull_request",
        summary="Change files of the GitHub repository on a new branch, and open a pull request",
        arguments=Arguments,
        key="branch",
        settings=Settings,
        connect=partial(connect, config),
        title=lambda args: f"Open a pull request: {args.title}",
        noun="pull request",
        past="opened",
        checks=[
            Check("branch_exists", _is_branch_new, message="The branch exists. Choose another name.", until="tree"),
            Check("path_not_usable", _are_paths_usable, message=unusable, until="tree"),
            Check(
                ErrorCode.CURRENT_VALUE_CHANGED,
                _compare_files,
                message="A file changed after the diff was made.",
                until="tree",
            ),
        ],
        steps=[
            step("tree", prepare=_store_tree, harmless=True, summary="store the files"),
            step("commit", prepare=_store_commit, harmless=True, summary="store a commit on top of the base branch"),
            step(
                "branch",
                prepare=_create_branch,
                lookup=_find_branch,
                compensation=Compensation(prepare=_delete_branch, lookup=_is_branch_deleted),
                summary="create the branch",
            ),
            step(
                "pull_request",
                prepare=_open_pull_request,
                lookup=_find_pull_request,
                compensation=Compensation(prepare=_close_pull_request, lookup=_is_pull_request_closed),
                summary="open the pull request",
            ),
        ],
    )
