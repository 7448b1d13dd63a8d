"""The shipped GitHub intents, against an independent emulator. Each test has a repository of its own."""

import base64
import uuid

import httpx
import pytest

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.intents.shipped import github_merge
from tests.server.console.visitor import Visitor, text
from tests.server.setup.wrapping.profiled import approved, serving, undo, until
from tests.support.intents.shipped import (
    applied,
    code_of,
    enable,
    fault_test,
    page,
    propose,
    stored_outside_secrets,
    try_to_enable,
    with_setup,
)
from tests.support.sampling import sampled
from tests.testbeds.fault_proxy import Armed, Fault, fault_proxy_before
from tests.testbeds.vendors.github import BASE_MODIFIED, GitHubWithChecks

pytestmark = pytest.mark.services
START = {
    "docs/tea.md": ("100644", "# Tea\n\nUse cold water.\n"),
    "old/only.txt": ("100644", "Obsolete\n"),
    "run.sh": ("100755", "echo one\n"),
    "link": ("120000", "docs"),
}


class Repository:
    """What a colleague does and sees on GitHub."""

    def __init__(self, emulator, client):
        self.emulator, self._client = emulator, client
        name = f"site-{uuid.uuid4().hex[:8]}"
        self.name = f"{emulator.owner}/{name}"
        client.post("/user/repos", json={"name": name, "auto_init": True}).raise_for_status()
        self.push("main", START)

    def call(self, method, path, **body):
        return self._client.request(method, f"/repos/{self.name}{path}", json=body or None).raise_for_status().json()

    def heads(self):
        refs = self.call("GET", "/git/matching-refs/heads/")
        return {each["ref"].removeprefix("refs/heads/"): each["object"]["sha"] for each in refs}

    def pulls(self):
        return self.call("GET", "/pulls?state=all&per_page=100")

    def files(self, branch):
        found = {}
        for entry in self.call("GET", f"/git/trees/{self._tree(self.heads()[branch])}?recursive=1")["tree"]:
            if entry["type"] == "blob" and entry["path"] != "README.md":
                content = base64.b64decode(self.call("GET", f"/git/blobs/{entry['sha']}")["content"])
                found[entry["path"]] = entry["mode"], content.decode()
        return found

    def push(self, branch, files):
        heads = self.heads()
        parent = heads.get(branch, heads["main"])
        entries = [{"path": path, "mode": mode, "type": "blob", "content": it} for path, (mode, it) in files.items()]
        tree = self.call("POST", "/git/trees", base_tree=self._tree(parent), tree=entries)["sha"]
        commit = self.call("POST", "/git/commits", message="By hand", tree=tree, parents=[parent])["sha"]
        if branch in heads:
            self.call("PATCH", f"/git/refs/heads/{branch}", sha=commit)
        else:
            self.call("POST", "/git/refs", ref=f"refs/heads/{branch}", sha=commit)
        return commit

    def open(self, branch, files, base="main", **more):
        self.push(branch, files)
        return self.call("POST", "/pulls", title="Better tea", head=branch, base=base, **more)["number"]

    def move_head(self, number):
        """In the emulator, a pull request's head follows only this kind of push."""
        self.call("PUT", f"/pulls/{number}/update-branch", expected_head_sha=None)

    def delete_branch(self, branch):
        self._client.delete(f"/repos/{self.name}/git/refs/heads/{branch}").raise_for_status()

    def _tree(self, commit):
        return self.call("GET", f"/git/commits/{commit}")["tree"]["sha"]


@pytest.fixture
def repository(github_emulator):
    headers = {"Authorization": f"Bearer {github_emulator.token}"}
    with httpx.Client(base_url=github_emulator.url, headers=headers, trust_env=False, timeout=60) as client:
        yield Repository(github_emulator, client)


@pytest.fixture
def proxy(repository):
    with fault_proxy_before(repository.emulator.url) as running:
        yield running


@pytest.fixture
def home(desk, repository, proxy):
    enable(desk, "github", {"url": proxy.url, "repository": repository.name}, token=repository.emulator.token)
    return desk


@pytest.fixture
def direct(desk, repository):
    settings = {"url": repository.emulator.url, "repository": repository.name}
    enable(desk, "github", settings, token=repository.emulator.token)
    return desk


@pytest.fixture
def github(desk, repository):
    with GitHubWithChecks(repository._client) as mock:
        enable(desk, "github", {"url": mock.url, "repository": repository.name}, token=repository.emulator.token)
        yield mock


def new_pull(repository):
    name = uuid.uuid4().hex
    return repository.open(name, {name: ("100644", "New\n")})


def change(branch, *files):
    return {"branch": branch, "title": "更好的茶", "files": list(files)}


def tea(water):
    return {"path": "docs/tea.md", "content": f"# Tea\n\nUse {water} water.\n"}


def test_the_setup_only_reads_and_explains_a_refusal(desk, repository, proxy):
    settings, token = {"url": proxy.url, "repository": repository.name}, repository.emulator.token
    proxy.arm(
        Armed(
            fault=Fault.ANSWER_BEFORE, match="GET /repos", times=2, status=401, body=b'{"message": "Bad credentials"}'
        )
    )
    assert "not_authenticated" in try_to_enable(desk, "github", settings, token=token).stdout
    assert "base_branch" in try_to_enable(desk, "github", settings | {"base_branch": "trunk"}, token=token).stdout
    assert enable(desk, "github", settings, token=token).document["intents"] == ["github_pull_request", "github_merge"]
    assert {each.line.split()[0] for each in proxy.seen} == {"GET"}
    assert desk.remit("unwrap", "github", "--yes").document["names"] == ["github_pull_request", "github_merge"]
    assert list(desk.home.glob("secrets/github*")) == []


def test_opening_a_pull_request_passes_the_fault_test(direct, repository):
    only = sampled(("lost-response", "pull_request:rejected", "branch:late-commit"), full=("*",))
    options = [word for pattern in only for word in ("--only", pattern)]
    scenarios = fault_test(direct, "github_pull_request", change("tea/{id}", tea("{id}")), *options)
    branches = sorted(each["branch"] for each in applied(scenarios))
    assert sorted(each["head"]["ref"] for each in repository.pulls()) == branches
    assert sorted(repository.heads()) == ["main", *branches]
    assert not any(each["rulings"] for name, each in scenarios.items() if not name.endswith(":rejected"))


def test_merging_passes_the_fault_test(direct, repository, monkeypatch):
    def open_one(arguments):
        name = uuid.uuid4().hex
        return {"number": repository.open(name, {name: ("100644", "New\n")})}

    with_setup(monkeypatch, open_one)
    scenarios = fault_test(direct, "github_merge", {"number": 1})
    merged = sorted(each["number"] for each in repository.pulls() if each["merged_at"])
    assert merged == [each["number"] for each in applied(scenarios)]
    assert not any(each["rulings"] for name, each in scenarios.items() if not name.endswith(":rejected"))


async def test_both_pages_show_each_file_and_the_merge_takes_the_head_that_was_shown(home, repository):
    files = [tea("热"), {"path": "run.sh", "content": "echo two\n"}, {"path": "old/only.txt", "delete": True}]
    files.append({"path": "new/page.md", "content": "Hello\n"})
    lines = ["change file docs/tea.md", "-Use cold water.", "+Use 热 water.", "-echo one", "+echo two"]
    lines += ["delete file old/only.txt", "-Obsolete", "create file new/page.md", "+Hello", repository.name]
    async with serving(home) as agent:
        waiting = await propose(agent, "github_pull_request", **change("tea", *files))
        shown = await page(home, waiting)
        assert [line for line in lines if line not in shown] == [], shown
        repository.push("main", {"other.txt": ("100644", "Unrelated\n")})
        opened = await approved(agent, waiting)
        assert opened["state"] == "SUCCESS", opened

        (pull,) = repository.pulls()
        waiting = await propose(agent, "github_merge", number=pull["number"])
        shown = await page(home, waiting)
        assert [line for line in [*lines, pull["head"]["sha"]] if line not in shown] == [], shown
        async with open_installation(load_config(home.home)) as at:
            visitor = Visitor(console_app(at))
            await visitor.logs_in(key=load_operator_key(next(home.home.glob("operators/*.pem"))))
            console = text(await visitor.get(f"/approvals/{waiting['command_id']}"))
        assert [part for part in ("docs/tea.md", "Obsolete", pull["head"]["sha"]) if part not in console] == []
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
        repository.delete_branch("tea")
        assert (await undo(agent, opened)).get("state") != "SUCCESS"
    assert repository.files("main") == {
        "docs/tea.md": ("100644", tea("热")["content"]),
        "run.sh": ("100755", "echo two\n"),
        "link": START["link"],
        "new/page.md": ("100644", "Hello\n"),
        "other.txt": ("100644", "Unrelated\n"),
    }
    audit = await home.asks("audit")
    assert audit.code == 0, audit.stdout
    assert stored_outside_secrets(home, repository.emulator.token) == []


async def test_an_undo_closes_the_pull_request_and_deletes_its_branch_unless_someone_pushed(home, repository):
    async with serving(home) as agent:
        first, second = [
            await approved(agent, await propose(agent, "github_pull_request", **change(name, tea("hot"))))
            for name in ("first", "second")
        ]
        repository.push("second", {"more.txt": ("100644", "Mine\n")})
        assert (await undo(agent, first))["state"] == "SUCCESS"
        assert (await undo(agent, second)).get("state") != "SUCCESS"
    assert sorted(repository.heads()) == ["main", "second"]
    assert {each["head"]["ref"]: each["state"] for each in repository.pulls()} == {"first": "closed", "second": "open"}


async def test_a_push_after_the_page_stops_the_change_and_the_merge(home, repository, proxy):
    numbers = [repository.open(name, {"a.txt": ("100644", "Reviewed\n")}) for name in ("early", "late")]
    async with serving(home) as agent:
        edit = await propose(agent, "github_pull_request", **change("tea", tea("hot")))
        early, late = [await propose(agent, "github_merge", number=number) for number in numbers]
        repository.move_head(numbers[0])
        assert (await approved(agent, early))["state"] == "FAILED"
        proxy.arm(
            Armed(fault=Fault.DELAY_BEFORE, match="PUT /repos", meanwhile=lambda: repository.move_head(numbers[1]))
        )
        assert code_of(await approved(agent, late)) == "not_mergeable"
        repository.push("main", {"docs/tea.md": ("100644", "A colleague's text\n")})
        assert code_of(await approved(agent, edit)) == "current_value_changed"
    assert ("a.txt" in repository.files("main"), "tea" in repository.heads()) == (False, False)


async def test_the_merge_page_warns_of_what_its_diff_leaves_out(home, repository):
    odd = {"logo.png": ("100644", "\0PNG"), "docs/tea.md": ("100755", "# Tea\n"), "secrets": ("120000", "/etc")}
    many = {f"page{number}.md": ("100644", "Text\n") for number in range(52)}
    async with serving(home) as agent:
        shown = await page(home, await propose(agent, "github_merge", number=repository.open("odd", odd)))
        for warning in ("logo.png is large or is not text", "docs/tea.md becomes executable", "secrets becomes a link"):
            assert warning in shown
        shown = await page(home, await propose(agent, "github_merge", number=repository.open("many", many)))
        assert "does not show everything" in shown


async def test_an_agent_cannot_leave_the_repository_or_write_to_an_existing_branch(home, repository, proxy):
    paths = ["../other/a", "/etc/a", "docs/../../a", "docs//a", ".git/config", "a/.GIT./hooks/b", "a\\..\\b", "a\nb"]
    branches = ["../../other/git/refs/heads/a", "refs/tags/v1", "a?b", "other:main", "a.lock", "HEAD", "remit/blog/a"]
    invalid = [change("new", {"path": path, "content": "x"}) for path in paths]
    invalid += [change(branch, tea("hot")) for branch in branches]
    invalid += [change("new", tea("hot"), tea("warm")), change("new", tea("hot")) | {"repository": "octo/archive"}]
    unusable = [{"path": path, "content": "x"} for path in ("link", "link/tea.md", "docs", "run.sh/a")]
    unusable += [{"path": "missing", "delete": True}, tea("cold")]
    repository.push("release", {"a.txt": ("100644", "Released\n")})
    elsewhere = repository.open("fix", {"b.txt": ("100644", "Fixed\n")}, base="release")
    draft = repository.open("draft", {"b.txt": ("100644", "Soon\n")}, draft=True)
    ready = repository.open("ready", {"b.txt": ("100644", "Now\n")})
    async with serving(home) as agent:
        for arguments in invalid:
            assert "command_id" not in await propose(agent, "github_pull_request", **arguments), arguments
        for number, file in enumerate(unusable):
            assert (
                code_of(await propose(agent, "github_pull_request", **change(f"b{number}", file))) == "path_not_usable"
            )
        assert code_of(await propose(agent, "github_pull_request", **change("main", tea("hot")))) == "branch_exists"
        for arguments in (
            {"number": elsewhere},
            {"number": draft},
            {"number": 99},
            {"number": ready, "head": "a" * 40},
        ):
            assert code_of(await propose(agent, "github_merge", **arguments)) == "pull_request"
    assert {each.line.split()[0] for each in proxy.seen} == {"GET"}


async def test_an_expired_token_and_a_rate_limit_only_delay_a_merge(home, repository, proxy):
    number = repository.open("tea", {"a.txt": ("100644", "New\n")})
    limit = {"headers": {"Retry-After": "1"}, "body": b'{"message": "You have exceeded a secondary rate limit."}'}
    async with serving(home) as agent:
        waiting = await propose(agent, "github_merge", number=number)
        proxy.arm(Armed(fault=Fault.ANSWER_BEFORE, match="PUT /", status=401, body=b'{"message": "Bad credentials"}'))
        proxy.arm(Armed(fault=Fault.ANSWER_BEFORE, match="PUT /", status=403, **limit))
        await agent.desk.approve(waiting)
        await until(lambda: proxy.landed("PUT /"))
        assert (await agent.settled(waiting))["state"] == "SUCCESS"
    assert proxy.landed("PUT /") == 1


async def test_merge_state_that_cannot_work_is_refused_before_the_approval(desk, repository, github):
    failing = {"runs": {"unit": "failure"}, "state": "blocked"}
    required = {"type": "required_status_checks", "parameters": {"required_status_checks": [{"context": "unit"}]}}
    only_rebase = {"type": "pull_request", "parameters": {"allowed_merge_methods": ["rebase"]}}
    cases = [
        ({"mergeable": False, "state": "dirty"}, "conflicts with"),
        ({"methods": {"squash"}}, "Allowed: squash."),
        ({"rules": [only_rebase]}, "Allowed: rebase."),
        ({"rules": [{"type": "required_linear_history"}]}, "Allowed: rebase, squash."),
        ({"rules": [{"type": "merge_queue"}]}, "requires a merge queue"),
        (failing | {"rules": [required]}, "failed: unit"),
        (failing | {"protected_by": ["unit"]}, "failed: unit"),
    ]
    number = new_pull(repository)
    async with serving(desk) as agent:
        for revision, (state, reason) in enumerate(cases, 1):
            github.reset()
            vars(github).update(state)
            refused = await propose(agent, "github_merge", number=number, revision=revision)
            assert (code_of(refused), reason in str(refused)) == ("merge_state", True), refused
    assert github.writes == []


async def test_merge_state_is_shown_and_may_improve(desk, repository, github):
    passed = {f"unit {number}": "success" for number in range(120)}
    cases = [
        ({"runs": passed | {"lint": "timed_out"}, "statuses": {"ci": "error"}}, ["120 passed", "failed: ci, lint"]),
        ({"runs": {"unit": None}, "mergeable": None}, ["not finished: unit", "not yet worked out"]),
        (
            {"check_errors": [403] * 9, "workflow_errors": [403] * 9, "state": "blocked"},
            ["could not read all", "classic token", "blocks the merge"],
        ),
    ]
    async with serving(desk) as agent:
        for state, parts in cases:
            vars(github).update(state)
            waiting = await propose(agent, "github_merge", number=new_pull(repository))
            shown = await page(desk, waiting)
            assert [part for part in parts if part not in shown] == [], shown
            assert "remit_" not in shown
            github.reset()
            assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert len(github.writes) == len(cases)


async def test_merge_state_ignores_a_run_that_was_superseded(desk, repository, github):
    github.protected_by = ["unit", "scan"]
    github.state = "blocked"  # by a missing review
    for conclusion in ("failure", "cancelled", "success"):
        github.run_workflow("CI", "pull_request", conclusion, ("unit", conclusion))
        github.run_check("scanner", "scan", conclusion)
    async with serving(desk) as agent:
        waiting = await propose(agent, "github_merge", number=new_pull(repository))
        assert waiting["state"] == "AWAITING_APPROVAL", waiting
        shown = await page(desk, waiting)
    assert ("2 passed" in shown, "failed" in shown) == (True, False), shown


async def test_merge_state_keeps_a_failure_that_no_equal_run_replaced(desk, repository, github):
    jobs = ("event", "workflow", "app", "newest")
    github.run_workflow("CI", "push", "success", ("newest", "success"))
    github.run_workflow("CI", "push", "failure", *((name, "failure") for name in jobs))
    github.run_workflow("CI", "pull_request", "success", ("event", "success"))
    github.run_workflow("Nightly", "push", "failure", ("workflow", "success"), ("twin", "failure"), ("twin", "success"))
    github.run_check("scanner", "app", "success")
    async with serving(desk) as agent:
        for errors in ([], [403] * 9):
            github.workflow_errors = errors
            shown = await page(desk, await propose(agent, "github_merge", number=new_pull(repository)))
            assert "failed: app, event, newest, twin, workflow." in shown, shown


async def test_merge_state_comes_from_workflow_runs_if_the_token_cannot_read_checks(desk, repository, github):
    github.check_errors = [403] * 99
    github.run_workflow("CI", "pull_request", "cancelled")
    github.run_workflow("CI", "pull_request", "success")
    github.run_workflow("Lint", "pull_request", None)
    async with serving(desk) as agent:
        waiting = await propose(agent, "github_merge", number=new_pull(repository))
        shown = await page(desk, waiting)
        parts = ["1 pending, 1 passed", "not finished: workflow Lint", "other apps", "classic token"]
        assert ([part for part in parts if part not in shown], "failed" in shown) == ([], False), shown
        github.run_workflow("Lint", "pull_request", "failure")
        github.workflow_errors = [503]  # an outage must not hide the failure
        again = await approved(agent, waiting)
        assert ("failed: workflow Lint" in await page(desk, again), github.writes) == (True, [])
        assert (await approved(agent, again))["state"] == "SUCCESS"
    assert len(github.writes) == 1


async def test_merge_state_with_a_new_failure_returns_to_the_approver(desk, repository, github):
    github.runs = {"lint": "failure", "unit": None}
    async with serving(desk) as agent:
        waiting = await propose(agent, "github_merge", number=new_pull(repository))
        github.runs = {"lint": "success", "unit": "failure"}
        github.check_errors = [503]  # an outage must not hide the failure
        again = await approved(agent, waiting)
        shown = await page(desk, again)
        assert ("failed: unit" in shown, "new warning" in shown, github.writes) == (True, True, []), shown
        github.fail_next(405, BASE_MODIFIED)
        assert (await approved(agent, again))["state"] == "SUCCESS"
    (pull,) = repository.pulls()
    assert [each.json["sha"] for each in github.writes] == [pull["head"]["sha"]] * 2


@pytest.mark.parametrize(("conclusion", "merges"), [("success", 2), ("failure", 0)])
async def test_merge_state_in_a_plan_may_only_improve(desk, repository, github, conclusion, merges):
    github.runs = {"unit": None}
    calls = [{"tool": "propose_github_merge", "arguments": {"number": new_pull(repository)}} for _ in range(2)]
    async with serving(desk) as agent:
        waiting = await propose(agent, "plan", title="Merge both", calls=calls)
        assert "not finished: unit" in await page(desk, waiting)
        github.runs = {"unit": conclusion}
        done = await approved(agent, waiting)
    assert len(github.writes) == merges, done


async def test_merge_state_does_not_stop_a_merge_of_the_first_version(desk, repository, github, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(github_merge, "intent", github_merge._first_version)
        async with serving(desk) as agent:
            waiting = await propose(agent, "github_merge", number=new_pull(repository))
    github.runs = {"unit": "failure"}
    async with serving(desk) as agent:
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert len(github.writes) == 1
