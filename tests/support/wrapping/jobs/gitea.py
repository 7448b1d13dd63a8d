"""Everyday jobs on Gitea, through its OpenAPI description and through gitea-mcp."""

import contextlib
import itertools

from execution.text.encoded_text import to_base64
from tests.support.wrapping.jobs.checks import Job, System, proxy_to
from tests.support.wrapping.jobs.rest import Objects, fields, three_times
from tests.testbeds.third_party import servers

BASE = "/api/v1/repos/acme/ops"
REPOSITORY = {"owner": "acme", "repo": "ops"}
LINE = "Step 7 of the run book"
LONG = "<!-- keep this -->\n" + "\n".join(f"Step {number} of the run book" for number in range(120))
SHORTER = LONG.replace(f"{LINE}\n", "")
OPERATIONS = (
    "issueGetIssue,issueEditIssue,issueDelete,issueGetLabels,issueReplaceLabels,issueGetComment,issueEditComment,"
    "issueDeleteComment,issueGetMilestone,issueEditMilestone,issueGetLabel,issueDeleteLabel,repoGetWikiPage,"
    "repoEditWikiPage"
)


@contextlib.contextmanager
def _project(monkeypatch):
    with servers.gitea() as gitea:
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        gitea.post("/api/v1/user/repos", json={"name": "ops", "auto_init": True})
        for label, milestone in (("bug", "Spring"), ("ui", "Summer"), ("urgent", "Autumn")):
            gitea.post(f"{BASE}/labels", json={"name": label, "color": "#ff0000"})
            gitea.post(f"{BASE}/milestones", json={"title": milestone})
        gitea.post(f"{BASE}/issues", json={"title": "Discussion"})
        yield gitea


def _issue_view(issue):
    return fields("title", "body", "state")(issue) | {
        "labels": sorted(label["name"] for label in issue["labels"]),
        "assignees": [user["login"] for user in issue["assignees"] or ()],
        "milestone": issue["milestone"] and issue["milestone"]["id"],
    }


def _issues(gitea):
    seed = {"title": "Login fails", "body": LONG, "labels": [1, 2], "milestone": 1}
    return Objects(gitea, "Login fails", f"{BASE}/issues", f"{BASE}/issues/{{}}", lambda _: seed, _issue_view, "number")


def _issue_jobs(gitea, update, relabel):
    def job(name, values, edit, replaced):
        return issues.job(name, update(values), values, edit, replaced)

    def remove_label(number):
        gitea.delete(f"{BASE}/issues/{number}/labels/2")

    issues = _issues(gitea)
    return [
        job("edit", {"body": SHORTER}, {"body": "Mine"}, LINE),
        job("retitle", {"title": "Cannot log in"}, {"title": "Mine"}, "Login fails"),
        job("close", {"state": "closed", "body": "Fixed in 2.1."}, {"body": "Mine"}, LINE),
        job("assign", {"assignees": ["acme"]}, {"assignees": ["acme"]}, "assignees"),
        three_times(job("move several", {"milestone": 2}, {"milestone": 3}, "Spring")),
        issues.job("relabel", relabel, {"labels": ["urgent"]}, remove_label, "bug"),
    ]


def _call(tool, address, **arguments):
    return lambda key: (tool, {**REPOSITORY, address: key, **arguments})


def _api_jobs(gitea):
    def objects(named, collection, path, seed, key="id"):
        return Objects(gitea, named, f"{BASE}/{collection}", f"{BASE}/{path}/{{}}", seed, fields(*seed(0)), key)

    def edit_page(name, text):
        return {"title": name, "content_base64": to_base64(text)}

    comments = objects("Seen on", "issues/1/comments", "issues/comments", lambda _: {"body": "Seen on Safari"})
    milestones = objects("Sprint", "milestones", "milestones", lambda n: {"title": f"Sprint {n}", "description": "Old"})
    labels = objects("stale", "labels", "labels", lambda n: {"name": f"stale {n}", "color": "00ff00"})
    pages = objects("Runbook", "wiki/new", "wiki/page", lambda n: edit_page(f"Runbook{n}", LONG), "title")
    mine = {"body": "Mine"}
    return [
        *_issue_jobs(
            gitea,
            lambda values: _call("issue_edit_issue", "index", body=values),
            _call("issue_replace_labels", "index", body={"labels": [3]}),
        ),
        comments.job(
            "edit a comment", _call("issue_edit_comment", "id", body={"body": "New"}), {"body": "New"}, mine, "Safari"
        ),
        milestones.job(
            "edit a milestone",
            lambda key: _call("issue_edit_milestone", "id", body={"description": "New"})(str(key)),
            {"description": "New"},
            {"description": "Mine"},
            "Old",
        ),
        pages.job(
            "edit a wiki page",
            lambda name: _call("repo_edit_wiki_page", "pageName", body=edit_page(name, SHORTER))(name),
            {"content_base64": to_base64(SHORTER)},
            lambda name: gitea.patch(pages.path.format(name), json=edit_page(name, "Mine")),
            LINE,
        ),
        _issues(gitea).job("delete", _call("issue_delete", "index"), None, mine, LINE),
        comments.job("delete a comment", _call("issue_delete_comment", "id"), None, mine, "Safari"),
        labels.job("delete a label", _call("issue_delete_label", "id"), None, {"color": "0000ff"}, "00ff00"),
    ]


def _file_job(gitea):
    def create():
        path = f"runbook{next(numbers)}.md"
        gitea.post(f"{BASE}/contents/{path}", json={"content": to_base64(LONG)})
        return path

    def edit(path):
        sha = gitea.get(f"{BASE}/contents/{path}").json()["sha"]
        gitea.put(f"{BASE}/contents/{path}", json={"content": to_base64("Mine"), "sha": sha})

    numbers = itertools.count(1)
    commit = _call("commit_changes", "path", branch="main", content=SHORTER, message="Drop a step")
    return Job(
        "edit a file",
        create=create,
        state=lambda path: gitea.get(f"{BASE}/raw/{path}").text,
        named="runbook",
        calls=lambda path: [commit(path)],
        is_done=lambda text: text == SHORTER,
        edit=edit,
        replaced=LINE,
    )


@contextlib.contextmanager
def gitea_api(monkeypatch):
    with _project(monkeypatch) as gitea, proxy_to(gitea.base_url) as proxy:
        options = ("--openapi", f"{proxy.url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        yield System(options=(*options, "--operation", OPERATIONS), proxy=proxy, jobs=_api_jobs(gitea))


@contextlib.contextmanager
def gitea_mcp(monkeypatch):
    def update(values):
        return _call("update_issue", "issue_number", **values)

    with _project(monkeypatch) as gitea:
        jobs = [*_issue_jobs(gitea, update, update({"labels": ["urgent"]})), _file_job(gitea)]
        yield System(options=("--env", "GITEA_TOKEN"), command=servers.gitea_mcp(gitea), jobs=jobs)
