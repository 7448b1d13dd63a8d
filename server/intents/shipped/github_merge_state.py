"""Shows a pull request's checks and conflicts, and refuses a merge that cannot work.

A merge queue is found in a ruleset, but not in a classic branch protection.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.github.changes import PullRequestDetails, RepositoryChanges
from adapters.github.merge_conditions import CommitChecks, MergeRules
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.risks import has_risk, with_risks
from execution.core.decisions.outage import is_unavailable
from execution.core.outcomes import CannotTell
from execution.intents.model import Context, Rejected, Result
from execution.intents.previews.compare import own_result
from execution.text.plurals import list_first
from execution.text.titles import shorten_title

MERGE_STATE: Final = "merge_state"
_NAMES_MAX: Final = 10
_NAME_CHARS_MAX: Final = 60
_UNREADABLE: Final = "unreadable checks"
_OTHER_APPS: Final = "unread checks of other apps"
_HOW_TO_READ_ALL: Final = "A classic token with the repo scope reads all checks, and so can a GitHub App's token."
_MERGEABLE_STATES: Final = ("clean", "unstable", "has_hooks")
_STATE_WARNINGS: Final = {
    "blocked": "A rule of the base branch blocks the merge for now, such as a required review or check.",
    "behind": "The branch is behind the base branch, and GitHub may require an update first.",
}


async def read_merge_state(ctx: Context[Any, RepositoryChanges]) -> Result | CannotTell | bool:
    """read the checks, conflicts and rules"""
    pull = await ctx.client.details(ctx.args.number)
    if pull is None:
        return False
    rules = await ctx.client.merge_rules()
    checks = await ctx.client.checks(pull.row.head_sha)
    if obstacles := " ".join(_obstacles(pull, rules, checks, ctx.args.method)):
        raise Rejected(MERGE_STATE, obstacles)

    signed = ctx.results.get(ctx.step)
    outage = next((error for error in checks.errors if is_unavailable(error.code)), None)
    if outage and signed and not has_risk(PreviewData.of(signed.data), _UNREADABLE):
        return outage  # it could hide a new failure, and waiting spares the approver a second request

    facts = {"checks": _count_checks(checks), "conflicts": "none" if pull.is_mergeable else "not known yet"}
    preview = PreviewData(others=facts).with_warning(" ".join(_warnings(pull, rules, checks)), WarningKind.CAUTION)
    risks = [f"failed {name}" for name in checks.failed]
    if checks.errors:
        risks.append(_UNREADABLE)
    if checks.lacks_other_apps:
        risks.append(_OTHER_APPS)
    return own_result(ctx, with_risks(preview, risks).stored())


def _obstacles(pull: PullRequestDetails, rules: MergeRules, checks: CommitChecks, method: str) -> Iterator[str]:
    if pull.is_mergeable is False:
        yield "The pull request conflicts with the base branch."
    if rules.needs_queue:
        yield "The base branch requires a merge queue. A person must add the pull request to it on GitHub."
    if method not in rules.methods:
        yield f"The repository does not allow the method {method}. Allowed: {_names(rules.methods) or 'none'}."
    failed = rules.required_checks.intersection(checks.failed)
    # An optional check can have the name of a required one, so GitHub's own verdict counts first.
    if failed and pull.merge_state not in _MERGEABLE_STATES:
        yield f"Required checks have failed: {_names(failed)}."


def _warnings(pull: PullRequestDetails, rules: MergeRules, checks: CommitChecks) -> Iterator[str]:
    if checks.failed:
        yield f"Checks have failed: {_names(checks.failed)}."
    unfinished = set(checks.pending)
    if checks.errors:
        yield f"Remit could not read all checks ({checks.errors[0].code}). Look at them on GitHub."
    if checks.lacks_other_apps:
        yield "This token reads workflow runs, but the checks of other apps stay unread. Look at them on GitHub."
    if checks.lacks_other_apps or any(error.code == ErrorCode.NOT_PERMITTED for error in checks.errors):
        yield _HOW_TO_READ_ALL
    elif not checks.errors:
        unfinished |= rules.required_checks.difference(checks.passed, checks.failed)
    if unfinished:
        yield f"Checks have not finished: {_names(unfinished)}. Remit does not wait for them."
    if pull.merge_state == "unstable" and not (checks.failed or unfinished):
        yield "GitHub reports that some checks have not passed."
    if pull.is_mergeable is None:
        yield "GitHub has not yet worked out whether there are conflicts."
    if pull.merge_state in _STATE_WARNINGS:
        yield _STATE_WARNINGS[pull.merge_state]


def _count_checks(checks: CommitChecks) -> str:
    groups = {"failed": checks.failed, "pending": checks.pending, "passed": checks.passed}
    parts = [f"{len(names)} {result}" for result, names in groups.items() if names]
    if checks.errors or checks.lacks_other_apps:
        parts.append("not all could be read")
    return ", ".join(parts) or "none"


def _names(names: Iterable[str]) -> str:
    return list_first([shorten_title(name, _NAME_CHARS_MAX) for name in sorted(set(names))], _NAMES_MAX)
