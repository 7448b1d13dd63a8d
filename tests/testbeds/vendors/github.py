"""Adds checks, rules and conflicts to the GitHub emulator, which gets all other requests.

Sources in GitHub's REST reference: "Get a pull request" for `mergeable`, and "Get rules for a branch" with its
`allowed_merge_methods`, and "List workflow runs for a repository". The response for a modified base branch is quoted in
github.com/microsoft/winget-pkgs/pull/437130. The other fields and messages were not checked against the reference.
"""

import httpx

from tests.testbeds.vendors.base import Vendor

BASE_MODIFIED = {"message": "Base branch was modified. Review and try the merge again.", "status": "405"}
METHOD_SETTINGS = {"merge": "allow_merge_commit", "squash": "allow_squash_merge", "rebase": "allow_rebase_merge"}


class GitHubWithChecks(Vendor):
    """`runs` and `statuses` have each check's result by name. `check_errors` are the statuses of the next reads.

    `workflow_errors` is the same for the runs that `run_workflow` adds.
    """

    def __init__(self, client: httpx.Client):
        super().__init__()
        self._client = client
        self.reset()

    def reset(self):
        self.runs = {}
        self.statuses = {}
        self.check_errors = []
        self.workflow_runs = []
        self.workflow_errors = []
        self.other_runs = []
        self.rules = []
        self.protected_by = []
        self.methods = set(METHOD_SETTINGS)
        self.mergeable = True
        self.state = "clean"

    def run_workflow(self, workflow, event, conclusion, *jobs):
        """Add a run of GitHub Actions, with a check suite of its own. A job is a name and a conclusion."""
        number = len(self.workflow_runs) + 1
        run = {"id": number, "workflow_id": sum(workflow.encode()), "event": event, "check_suite_id": 500 + number}
        self.workflow_runs.insert(0, self._run(workflow, conclusion) | run)
        for name, result in jobs:
            self.run_check("github-actions", name, result, suite=run["check_suite_id"])

    def run_check(self, app, name, conclusion, suite=1):
        run = {"id": len(self.other_runs) + 1, "app": {"id": sum(app.encode()), "slug": app}}
        self.other_runs.insert(0, self._run(name, conclusion) | run | {"check_suite": {"id": suite}})

    def respond(self, request):
        added = {}
        match request.path.split("/")[4:]:
            case ["commits", _, "check-runs"] if self.check_errors:
                return self.check_errors.pop(), {"message": "Resource not accessible by personal access token"}
            case ["commits", _, "check-runs"]:
                rows = [self._run(*each) for each in self.runs.items()]
                return self._page(request, "check_runs", rows + self.other_runs)
            case ["actions", "runs"] if self.workflow_errors:
                return self.workflow_errors.pop(), {"message": "Resource not accessible by personal access token"}
            case ["actions", "runs"] if request.query.get("head_sha"):
                return self._page(request, "workflow_runs", self.workflow_runs)
            case ["commits", _, "status"]:
                rows = [{"context": name, "state": state} for name, state in self.statuses.items()]
                return self._page(request, "statuses", rows)
            case ["rules", "branches", _]:
                return 200, self.rules
            case ["branches", _]:
                return 200, {"protection": {"required_status_checks": {"contexts": self.protected_by}}}
            case ["pulls", _, "merge"] if self.mergeable is False or request.json["merge_method"] not in self.methods:
                return 405, {"message": "Pull Request is not mergeable"}
            case ["pulls", _]:
                added = {"mergeable": self.mergeable, "mergeable_state": self.state}
            case []:
                added = {setting: method in self.methods for method, setting in METHOD_SETTINGS.items()}
        body = request.json if request.body else None
        response = self._client.request(request.method, request.path, params=request.query, json=body)
        return response.status_code, response.json() | added

    def _run(self, name, conclusion):
        return {"name": name, "status": "completed" if conclusion else "in_progress", "conclusion": conclusion}

    def _page(self, request, member, rows):
        size = min(int(request.query.get("per_page", 30)), 100)
        start = (int(request.query.get("page", 1)) - 1) * size
        return 200, {"total_count": len(rows), member: rows[start : start + size]}
