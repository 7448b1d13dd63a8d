"""Reads what decides whether GitHub merges a pull request: its head's checks, and the base branch's rules."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import quote

from _remit.error_codes import ErrorCode
from adapters.github.rest import PER_PAGE, GitHubReader, NotFound
from execution.core.decisions.outage import is_unavailable
from execution.core.outcomes import CannotTell

_PAGES_MAX: Final = 10
_ACTIONS_APP: Final = "github-actions"
_PASSED: Final = ("success", "neutral", "skipped")
_METHOD_SETTINGS: Final = {
    "merge": "allow_merge_commit",
    "squash": "allow_squash_merge",
    "rebase": "allow_rebase_merge",
}


@dataclass(slots=True)
class CommitChecks:
    """The names of a commit's check runs and statuses. `errors` says why some may be missing.

    With `lacks_other_apps`, the token may not read check runs, and the workflow runs of GitHub Actions replace them.
    """

    passed: list[str] = field(default_factory=list)
    pending: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    errors: list[CannotTell] = field(default_factory=list)
    lacks_other_apps: bool = False

    def add(self, name: str, result: str | None) -> None:
        if result in _PASSED:
            self.passed.append(name)
        elif result in (None, "pending"):
            self.pending.append(name)
        else:
            self.failed.append(name)


@dataclass(frozen=True, slots=True, kw_only=True)
class MergeRules:
    methods: frozenset[str]
    required_checks: frozenset[str]
    needs_queue: bool


class MergeConditionsReader(GitHubReader):
    """These reads need permissions or plans that a merge does not, so a failed one raises nothing."""

    async def checks(self, commit: str) -> CommitChecks:
        found = CommitChecks()
        path = f"/commits/{quote(commit)}"
        runs = await self._read_rows(f"{path}/check-runs", "check_runs", found.errors)
        if not runs and [error.code for error in found.errors] == [ErrorCode.NOT_PERMITTED]:
            found = await self._checks_from_workflows(commit)
        for run in await self._current_runs(commit, runs, found.errors):
            found.add(str(_member(run, "name")), _member(run, "conclusion"))
        for status in await self._read_rows(f"{path}/status", "statuses", found.errors):
            found.add(str(_member(status, "context")), _member(status, "state"))
        return found

    async def _checks_from_workflows(self, commit: str) -> CommitChecks:
        """A fine-grained token cannot read the check runs of a private repository, but can read its workflow runs."""
        found = CommitChecks()
        runs = await self._workflow_runs(commit, found.errors)
        found.lacks_other_apps = not found.errors
        newest = {_workflow_and_event(run): run for run in sorted(runs, key=_id_of)}
        for run in newest.values():
            # The prefix keeps a workflow apart from a required check of the same name, which is only one of its jobs.
            found.add(f"workflow {_member(run, 'name')}", _member(run, "conclusion"))
        return found

    async def _current_runs(self, commit: str, runs: list[Any], errors: list[CannotTell]) -> list[Any]:
        """Leave out superseded check runs, which GitHub still lists if their check suite is another one."""
        by_name = defaultdict(list)
        for run in runs:
            by_name[_member(run, "app", "id"), _member(run, "name")].append(run)
        workflows = {}
        if any(len(namesakes) > 1 and _is_job(namesakes[0]) for namesakes in by_name.values()):
            unread: list[CannotTell] = []
            workflows = {_member(run, "check_suite_id"): run for run in await self._workflow_runs(commit, unread)}
            errors.extend(error for error in unread if is_unavailable(error.code))
        return [
            run
            for namesakes in by_name.values()
            for run in namesakes
            if not any(_supersedes(other, run, workflows) for other in namesakes)
        ]

    async def _workflow_runs(self, commit: str, errors: list[CannotTell]) -> list[Any]:
        return await self._read_rows("/actions/runs", "workflow_runs", errors, head_sha=commit)

    async def merge_rules(self) -> MergeRules:
        """Return the rules that can be read. GitHub enforces the others when it gets the merge."""
        repository = await self._get_object("")
        methods = {method for method, setting in _METHOD_SETTINGS.items() if _member(repository, setting) is not False}
        branch_path = f"/branches/{quote(self._base_branch)}"
        branch = await self._get_object(branch_path)
        required = set(_member(branch, "protection", "required_status_checks", "contexts") or ())
        rules = await self._read_all_pages(f"/rules{branch_path}", {}, _PAGES_MAX * PER_PAGE)
        kinds = set()
        for rule in rules if isinstance(rules, list) else ():
            kinds.add(_member(rule, "type"))
            if allowed := _member(rule, "parameters", "allowed_merge_methods"):
                methods &= set(allowed)
            for check in _member(rule, "parameters", "required_status_checks") or ():
                required.add(str(_member(check, "context")))
        if "required_linear_history" in kinds:
            methods.discard("merge")
        return MergeRules(
            methods=frozenset(methods), required_checks=frozenset(required), needs_queue="merge_queue" in kinds
        )

    async def _read_rows(self, path: str, member: str, errors: list[CannotTell], **filters: str) -> list[Any]:
        """Read a paged list that is a member of the response. Add to `errors` if it is incomplete."""
        rows: list[Any] = []
        for page in range(1, _PAGES_MAX + 1):
            response = await self._get_json(path, {**filters, "per_page": str(PER_PAGE), "page": str(page)})
            listed = _member(response, member)
            if not isinstance(listed, list):
                errors.append(_read_error(response))
                return rows
            rows += listed
            if len(listed) < PER_PAGE:
                return rows
        errors.append(CannotTell(code=ErrorCode.ANSWER_TOO_LARGE))
        return rows


def _supersedes(later: Any, earlier: Any, workflows: Mapping[Any, Any]) -> bool:
    """Compare two check runs of one app and name. `workflows` has the workflow run of each check suite."""
    if not _is_job(earlier):
        return _id_of(later) > _id_of(earlier)
    later_suite = _member(later, "check_suite", "id")
    earlier_suite = _member(earlier, "check_suite", "id")
    if later_suite == earlier_suite:
        # Jobs that run side by side can share a name. A repeated job starts after the first has ended.
        started = _member(later, "started_at")
        ended = _member(earlier, "completed_at")
        return bool(started and ended) and started >= ended and _id_of(later) > _id_of(earlier)
    if later_suite not in workflows or earlier_suite not in workflows:
        return False
    later_run = workflows[later_suite]
    earlier_run = workflows[earlier_suite]
    return _workflow_and_event(later_run) == _workflow_and_event(earlier_run) and _id_of(later_run) > _id_of(
        earlier_run
    )


def _is_job(check_run: Any) -> bool:
    return bool(_member(check_run, "app", "slug") == _ACTIONS_APP)


def _workflow_and_event(workflow_run: Any) -> tuple[Any, Any]:
    return _member(workflow_run, "workflow_id"), _member(workflow_run, "event")


def _id_of(run: Any) -> int:
    """GitHub numbers runs in the order of their creation."""
    number = _member(run, "id")
    return number if isinstance(number, int) else 0


def _read_error(response: object) -> CannotTell:
    if isinstance(response, CannotTell):
        return response
    return CannotTell(code=ErrorCode.NOT_PERMITTED if isinstance(response, NotFound) else ErrorCode.UNREADABLE_ANSWER)


def _member(value: Any, *path: str) -> Any:
    """Return a nested member, or None if it is missing."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value
