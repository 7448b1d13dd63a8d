"""Merges a pull request at the head that its approver saw."""

from dataclasses import replace
from functools import partial
from typing import Final, Literal

from pydantic import BaseModel, Field

from _remit.error_codes import ErrorCode
from adapters.github.changes import COMPARED_FILES_MAX, RepositoryChanges, known
from execution.core.calls.check_fields import TITLE_FIELD
from execution.core.request import Prepared
from execution.intents.model import Check, Conflict, Context, Intent, Result, Step
from execution.intents.previews.change_results import LISTED_CHANGES_MAX
from execution.text.titles import shorten_title
from server.configuration.loader import Config
from server.intents.shipped.github import FileDiff, Settings, connect, read_version, show_files
from server.intents.shipped.github_merge_state import MERGE_STATE, read_merge_state

_PULL: Final = "pull_request"


class Arguments(BaseModel):
    number: int = Field(ge=1, lt=2**31, description="The pull request's number.")
    method: Literal["merge", "squash", "rebase"] = "merge"
    head: str | None = Field(None, pattern=r"^[0-9a-f]{40}$", description="The commit that you reviewed, if any.")


Call = Context[Arguments, RepositoryChanges]


async def _read_pull_request(ctx: Call) -> Result | bool:
    """read the pull request and its head"""
    pull = await ctx.client.details(ctx.args.number)
    if pull is None or pull.row.state != "open" or pull.is_draft:
        return False
    row = pull.row
    if pull.base_branch != ctx.settings.base_branch or ctx.args.head not in (None, row.head_sha):
        return False
    shown = {
        "title": pull.title,
        "head": row.head_sha,
        "from": f"{row.head_repository or 'a deleted fork'}, branch {row.head_branch}",
        "into": f"{ctx.settings.repository}, branch {pull.base_branch}",
        TITLE_FIELD: shorten_title(f"Merge pull request {row.number} at {row.head_sha[:7]}: {pull.title}"),
    }
    return Result(str(row.number), url=row.page, data=shown)


def _approved_head(ctx: Call) -> str:
    return str(ctx.results[_PULL].data["head"])


async def _compare_files(ctx: Call) -> Result:
    """compare the head with the base branch"""
    repository = ctx.client
    head = _approved_head(ctx)
    comparison = await repository.compare(head)
    files = comparison.files[:LISTED_CHANGES_MAX]
    old_entries = await repository.entries(comparison.merge_base, [file.former_path for file in files])
    new_entries = await repository.entries(head, [file.path for file in files])
    diffs = []
    for file in files:
        before = await read_version(repository, old_entries.get(file.former_path))
        after = await read_version(repository, new_entries.get(file.path))
        destination = "" if file.path == file.former_path else file.path
        diffs.append(FileDiff(path=file.former_path, before=before, after=after, destination=destination))
    advice = "Read the pull request on GitHub."
    if len(comparison.files) >= COMPARED_FILES_MAX:
        advice += f" It may have more than the {COMPARED_FILES_MAX} files that are counted here."
    return show_files(ctx, diffs, {}, unread=len(comparison.files) - len(files), advice=advice)


async def _merge(ctx: Call) -> Prepared:
    return ctx.client.merge(ctx.args.number, _approved_head(ctx), ctx.args.method)


async def _find_merge(ctx: Call) -> Result | None:
    row = known(await ctx.client.read_pull_request(str(ctx.args.number)))
    if not row.merged:
        return None
    if row.head_sha != _approved_head(ctx):
        raise Conflict("pushed_to")
    return Result(str(row.number), url=row.page, version=row.head_sha)


def intent(config: Config) -> Intent:
    """Return the intent. Its requests use the installation's proxy and certificates."""
    first = _first_version(config)
    cannot_work = "A conflict, a failed required check, the merge method or a merge queue rules out this merge."
    state = Check(MERGE_STATE, read_merge_state, message=cannot_work)
    # The state comes last, so that as little time as possible passes between its read and the merge.
    return replace(first, version=2, checks=[*first.checks, state], older=[first])


def _first_version(config: Config) -> Intent:
    """Commands that were proposed without the merge's state finish on this version."""
    not_mergeable = (
        "There is no open pull request with this number into the base branch, it is a draft, or its head or title is "
        "not the one that was given or shown."
    )
    return Intent(
        "github_merge",
        summary="Merge a pull request of the GitHub repository into its base branch",
        arguments=Arguments,
        key="number",
        settings=Settings,
        connect=partial(connect, config),
        title=lambda args: f"Merge pull request {args.number}",
        noun="pull request",
        past="merged",
        messages={"not_mergeable": "GitHub refused the merge, for example for a conflict, a rule or a new commit."},
        checks=[
            Check(_PULL, _read_pull_request, message=not_mergeable),
            Check(ErrorCode.CURRENT_VALUE_CHANGED, _compare_files, message="The diff changed after it was shown."),
        ],
        steps=[Step("merge", prepare=_merge, lookup=_find_merge, system="github", summary="merge the approved head")],
    )
