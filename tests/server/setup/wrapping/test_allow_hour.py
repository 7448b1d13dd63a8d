"""What "Allow for an hour" offers, signs and approves, on servers that have no profile."""

import pytest
import tomlkit

from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.machine import SystemClock
from server.operations.rules.offered_places import may_offer_folder
from tests.server.console.visitor import text
from tests.support.console.browsing import check_page
from tests.support.wrapping.hour import allow_hour, hour_dialog, offered_folders, prepare_hour, waiting_calls
from tests.support.wrapping.rules import (
    DONE,
    TEXT,
    WAITS,
    console_with_passkey,
    logged_in,
    rules,
    serving_like_up,
    sign,
    states,
)
from tests.testbeds.tools_mcp import Upstream, tool

EDITS = {"type": "array", "items": {"type": "object", "properties": {"path": TEXT, "text": TEXT}}}
COVERED = [
    tool("write", {"path": TEXT, "content": TEXT, "backupPath": TEXT, "bucket": TEXT}, required=["path"]),
    tool("move", {"source": TEXT, "destination": TEXT}, required=["source", "destination"]),
]
UNCOVERED = [
    tool("shell", {"path": TEXT, "command": TEXT}, required=["path"]),
    tool("run_file", {"path": TEXT}, required=["path"]),
    tool("make", {"cwd": TEXT, "path": TEXT}, required=["path"]),
    tool("delete", {"path": TEXT}, required=["path"]),
    tool("use_project", {"path": TEXT}, required=["path"]),
    tool("add_to_ticket", {"path": TEXT, "ticket": TEXT}, required=["path", "ticket"]),
    tool("signal", {"path": TEXT, "process_id": {"type": "integer"}}, required=["path", "process_id"]),
    tool("upload", {"path": TEXT}, required=["path"]),
    tool("apply", {"path": TEXT, "edits": EDITS}, required=["path", "edits"]),
    tool("commit", {"repo_path": TEXT, "message": TEXT}, required=["repo_path"]),
    tool("wipe"),
]


def write(path, **more):
    return "write", {"path": str(path), "content": "text", **more}


async def propose(agent, call, server="files"):
    return await agent.propose(f"{server}_{call[0]}", call[1])


async def propose_plan(agent, *calls):
    listed = [{"tool": f"propose_{name}", "arguments": arguments} for name, arguments in calls]
    return await agent.settled(await agent.send("propose_plan", {"title": "Job", "calls": listed}))


async def approve_hour(desk, status, *options):
    shown = (await desk.asks("approve", status["command_id"], "--show")).document
    key = str(*desk.home.glob("operators/*.pem"))
    signed = "--hash", shown["content_hash"], "--operator-key", key
    return await desk.asks("approve", status["command_id"], *signed, "--allow-hour", *options)


@pytest.fixture
def files(desk, tmp_path):
    made = Upstream(tmp_path / "server", *COVERED, *UNCOVERED)
    desk.modes("files", command=made.command)
    desk.edit("files", "use_project", switches_context=True)
    return made


@pytest.fixture
async def visitor(desk, files):
    async with logged_in(desk) as made:
        yield made


async def test_the_rule_covers_only_what_it_can_keep_in_the_folder(desk, files, visitor):
    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/src/a.py"))
        dialog = await hour_dialog(visitor, first)
        assert offered_folders(dialog) == ["/srv/app/src", "/srv/app", "/srv"]
        assert "shell, run_file, make can run code" in dialog
        assert "delete can delete without an undo" in dialog
        await allow_hour(visitor, first, "/srv/app")
        assert (await agent.settled(first))["state"] == DONE

        inside = write("/srv/app/b.py"), ("move", {"source": "/srv/app/b.py", "destination": "/srv/app/c.py"})
        assert await states(agent, *inside) == [DONE, DONE]
        outside = [
            write("/srv/other/b.py"),
            write("/srv/app/.env"),
            write("/srv/app/d.py", backupPath="/etc/d.py"),
            write("/srv/app/e.py", bucket="public"),
            ("move", {"source": "/srv/app/c.py", "destination": "/srv/c.py"}),
        ]
        assert await states(agent, *outside) == [WAITS] * len(outside)
    (rule,) = await rules(desk)
    assert sorted(rule["covers"]) == ["files.move", "files.write"]
    assert (rule["agents"], rule["count"], rule["plans"], rule["repeats"]) == (["agent:writer"], 100, True, False)
    assert len(files.received()) == 3


async def test_the_rule_ends_after_its_hour(desk, files, monkeypatch):
    def advance(minutes, now_ms=SystemClock.now_ms):
        monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + minutes * 60_000)

    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/a.py"))
        assert (await approve_hour(desk, first, "--under", "/srv/app")).code == 0
        assert (await agent.settled(first))["state"] == DONE
    for minutes, state in ((50, DONE), (61, WAITS)):
        advance(minutes)
        async with serving_like_up(desk) as agent:
            assert await states(agent, write(f"/srv/app/{minutes}.py")) == [state]
            plan = await propose_plan(agent, *(("files_write", write(f"/srv/app/{minutes}{n}")[1]) for n in "ab"))
            assert plan["state"] == state
    assert len(files.received()) == 4


@pytest.mark.slow
async def test_the_rule_approves_a_hundred_calls_of_all_its_tools_together(desk, files):
    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/first.py"))
        assert (await approve_hour(desk, first, "--under", "/srv/app")).code == 0
        assert (await agent.settled(first))["state"] == DONE
        for part in "ab":
            plan = await propose_plan(agent, *(("files_write", write(f"/srv/app/{part}{n}")[1]) for n in range(49)))
            assert plan["state"] == DONE
        move = "move", {"source": "/srv/app/a1", "destination": "/srv/app/moved"}
        last = move, write("/srv/app/100.py"), write("/srv/app/101.py")
        assert await states(agent, *last) == [DONE, DONE, WAITS]
    assert len(files.received()) == 1 + 100


async def test_it_is_not_offered_where_nothing_can_be_confined(desk, files, visitor, monkeypatch):
    monkeypatch.setenv("HOME", "/var/people/ann")
    calls = [
        ("wipe", {}),
        ("shell", {"path": "/srv/app/a.sh"}),
        write("notes/a.md"),
        write("/var/people/ann/a.md"),
        write("/home/bob/a.md"),
        write("/srv/app/.git/hooks/pre-commit"),
        write("/a.md"),
        ("commit", {"repo_path": "/var/people/ann"}),
    ]
    async with serving_like_up(desk) as agent:
        for call in calls:
            status = await propose(agent, call)
            assert await hour_dialog(visitor, status) == "", call
            assert (await approve_hour(desk, status)).error == "usage", call
    assert (await rules(desk), files.received()) == ([], [])


@pytest.mark.parametrize("is_hidden", [True, False])
def test_a_folder_around_remits_home_needs_hide_home_and_one_inside_it_is_never_offered(desk, files, is_hidden):
    config = load_config(desk.home)
    (link := desk.home.parent / "link").symlink_to(desk.home)
    assert may_offer_folder(config, str(desk.home.parent), hides_home=is_hidden) == is_hidden
    for folder in (desk.home, desk.home / "intents", link):
        assert not may_offer_folder(config, str(folder), hides_home=is_hidden)


async def test_a_token_that_accepts_no_rule_gets_no_offer(desk, files, visitor):
    async with desk.serving() as agent:
        assert await hour_dialog(visitor, await propose(agent, write("/srv/app/a.py"))) == ""


async def test_rules_are_stored_only_with_the_approval(desk, files, visitor):
    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/a.py"))
        for fields in ({"folder-files": "7"}, {"hash": "0"}, {"approve-cmd_other": "0"}):
            assert (await prepare_hour(visitor, first, **fields)).status_code == 409, fields
        prepared = await prepare_hour(visitor, first)
        for name in ("signature", "rule-signature"):
            assert (await sign(visitor, prepared, **{name: "AAAA"})).status_code == 409
        assert (await agent.settled(first))["state"] == WAITS
        await desk.asks("reject", first["command_id"])
        assert (await sign(visitor, prepared)).status_code == 409
    assert (await rules(desk), files.received()) == ([], [])


async def test_an_approval_is_not_stored_without_its_rules(desk, files, monkeypatch):
    def refuse(conn, rule):
        raise CommandFailed("rule_exists", "The rule cannot be stored.")

    monkeypatch.setattr("server.operations.rules.rules.record_rule", refuse)
    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/a.py"))
        assert (await approve_hour(desk, first)).error == "rule_exists"
        assert (await agent.settled(first))["state"] == WAITS
    assert (await rules(desk), files.received()) == ([], [])


@pytest.mark.parametrize("is_hidden", [True, False])
async def test_the_servers_own_file_says_whether_it_hides_the_home(desk, files, is_hidden):
    file = desk.home / "intents/files.toml"
    document = tomlkit.parse(file.read_text())
    if is_hidden and not document["systems"]["files"].get("hide_home"):
        is_hidden = False  # this system cannot hide a folder
    document["systems"]["files"]["hide_home"] = is_hidden
    file.write_text(tomlkit.dumps(document))
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        dialog = await hour_dialog(visitor, await propose(agent, write(desk.home.parent / "src/a.py")))
    assert (str(desk.home.parent) in offered_folders(dialog)) == is_hidden


async def test_the_ticked_waiting_calls_are_approved_in_the_order_proposed(desk, files, visitor):
    paths = "/srv/app/1.py", "/srv/app/src/2.py", "/srv/app/src/3.py", "/srv/app/4.py", "/etc/5", "/srv/app/6\u200b.py"
    async with serving_like_up(desk) as agent:
        earlier, own, later, unticked, outside, odd = [await propose(agent, write(path)) for path in paths]
        code = await propose(agent, ("shell", {"path": "/srv/app/a.sh"}))
        listed = waiting_calls(await hour_dialog(visitor, own))
        assert list(listed) == [each["command_id"] for each in (earlier, later, unticked)]

        ticked = {f"approve-{each['command_id']}": listed[each["command_id"]] for each in (earlier, later)}
        assert (await prepare_hour(visitor, own, "/srv/app/src", **ticked)).status_code == 409
        other_hash = dict.fromkeys(ticked, listed[unticked["command_id"]])
        assert (await prepare_hour(visitor, own, "/srv/app", **other_hash)).status_code == 409
        await allow_hour(visitor, own, "/srv/app", **ticked)
        ended = [(await agent.settled(each))["state"] for each in (earlier, own, later, unticked, outside, odd, code)]
    assert ended == [DONE] * 3 + [WAITS] * 4
    assert [call["arguments"]["path"] for call in files.received()] == list(paths[:3])


async def test_a_waiting_call_of_a_rejected_tool_is_not_listed(desk, files, visitor):
    async with serving_like_up(desk) as agent:
        rejected = await propose(agent, write("/srv/app/a.py"))
        await desk.asks("reject", rejected["command_id"])
        await propose(agent, write("/srv/app/b.py"))
        move = await propose(agent, ("move", {"source": "/srv/app/c.py", "destination": "/srv/app/d.py"}))
        dialog = await hour_dialog(visitor, move)
    assert "Runs without asking" in dialog
    assert waiting_calls(dialog) == {}


async def test_a_plan_gets_a_rule_for_each_server_that_can_be_confined(desk, files, tmp_path):
    commit = tool("commit", {"repo_path": TEXT, "message": TEXT}, required=["repo_path", "message"])
    await desk.wrapped("repo", command=Upstream(tmp_path / "repo", commit).command)
    await desk.wrapped("chat", command=Upstream(tmp_path / "chat", tool("say", {"text": TEXT})).command)
    calls = [
        ("files_write", write("/srv/app/src/a.py")[1]),
        ("files_write", write("/srv/app/docs/a.md")[1]),
        ("repo_commit", {"repo_path": "/srv/app", "message": "One"}),
        ("chat_say", {"text": "Done"}),
    ]
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        plan = await propose_plan(agent, *calls)
        assert offered_folders(await hour_dialog(visitor, plan)) == ["/srv/app", "/srv"]
        await allow_hour(visitor, plan)
        assert (await agent.settled(plan))["state"] == DONE
        for repository, state in (("/srv/app/", DONE), ("/srv/app/vendor", WAITS), ("/srv/other", WAITS)):
            status = await agent.propose("repo_commit", {"repo_path": repository, "message": "Two"})
            assert status["state"] == state, repository
        listed = text(await visitor.get("/rules"))
    assert sorted(rule["intent"] for rule in await rules(desk)) == ["files", "repo"]
    assert "repo_path is /srv/app" in listed


async def test_a_browser_whose_page_cannot_be_read_gets_no_offer(desk, tmp_path):
    tools = tool("navigate", {"url": TEXT}, required=["url"]), tool("click", {"selector": TEXT})
    await desk.wrapped("web", command=Upstream(tmp_path / "browser", *tools).command)
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        assert await hour_dialog(visitor, await agent.propose("web_navigate", {"url": "https://shop.example/"})) == ""


async def test_a_fetch_stays_on_its_site_which_is_never_remits_own(desk, tmp_path):
    fetch = tool("fetch", {"url": TEXT}, required=["url"])
    bookmark = tool("add_link", {"url": TEXT}, required=["url"])
    await desk.wrapped("net", command=Upstream(tmp_path / "net", fetch, bookmark).command)
    settings = load_config(desk.home).settings
    own = f"http://127.0.0.1:{settings.console.port}/", f"http://[::1]:{settings.http.port}", "http://remit.localhost"
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        for url in own:
            assert await hour_dialog(visitor, await agent.propose("net_fetch", {"url": url})) == "", url
        await allow_hour(visitor, await agent.propose("net_fetch", {"url": "https://docs.example/a?b=c"}))
        for url, state in (("https://DOCS.example:443/?q=%20#x", DONE), ("https://docs.example@other.example/", WAITS)):
            assert (await agent.propose("net_fetch", {"url": url}))["state"] == state, url
    (rule,) = await rules(desk)
    assert list(rule["covers"]) == ["net.fetch"]


async def test_a_terminal_shows_the_rule_and_approves_only_the_named_command(desk, files):
    async with serving_like_up(desk) as agent:
        first = await propose(agent, write("/srv/app/src/a.py"))
        other = await propose(agent, write("/srv/app/src/b.py"))
        options = "--show", "--allow-hour", "--under", "/srv/app"
        shown = (await desk.asks("approve", first["command_id"], *options, as_json=False)).stdout
        assert "files, inside /srv/app: write, move." in " ".join(shown.split())
        assert "--under /srv/app" in shown
        for wrong in (["--under", "/etc"], ["--allow-similar"]):
            assert (await approve_hour(desk, first, *wrong)).error == "usage"
        assert await rules(desk) == []

        (rule,) = (await approve_hour(desk, first, "--under", "/srv/app/")).document["rules"]
        assert rule["covers"]["files.write"]["under"] == {"path": ["/srv/app"]}
        assert [(await agent.settled(each))["state"] for each in (first, other)] == [DONE, WAITS]
        assert await states(agent, write("/srv/app/c.py")) == [DONE]


@pytest.mark.services
async def test_one_touch_signs_the_rule_and_the_calls_that_the_chosen_folder_covers(desk, files, window, authenticator):
    async with console_with_passkey(desk, window) as url, serving_like_up(desk) as agent:
        paths = "/srv/app/src/a.py", "/srv/app/src/b.py", "/srv/app/c.py", "/srv/d.py"
        waiting = [await propose(agent, write(path)) for path in paths]
        await window.open(f"{url}/approvals/{waiting[0]['command_id']}")
        await window.press("#allow-similar summary")
        await window.press("#allow-hour summary")
        await window.run(
            "{ const folder = document.querySelector('#allow-hour select'); folder.value = '1';"
            "folder.dispatchEvent(new Event('change', {bubbles: true})); }"
        )
        await check_page(window, "allow-hour", "#allow-hour")
        touches = authenticator()
        await window.press("#allow-hour button")
        await window.find(".told")
        assert authenticator() == touches + 1
        assert [(await agent.settled(each))["state"] for each in waiting] == [DONE, DONE, DONE, WAITS]


@pytest.mark.parametrize("as_plan", [False, True])
async def test_a_tool_that_a_rejection_has_suspended_is_not_promised(desk, files, visitor, as_plan):
    def move(name):
        return "move", {"source": f"/srv/app/{name}", "destination": f"/srv/app/{name}.old"}

    async with serving_like_up(desk) as agent:
        for call in (move("a"), write("/srv/app/a")):
            rejected = await propose(agent, call)
            assert (await desk.asks("reject", rejected["command_id"], "--reason", "no")).code == 0
        if as_plan:
            first = await propose_plan(agent, *(("files_write", write(f"/srv/app/{n}")[1]) for n in "bc"))
        else:
            first = await propose(agent, write("/srv/app/b"))
        runs, _, asks = (await hour_dialog(visitor, first)).partition("Still asks")
        assert "folder: write." in runs
        assert "move asks until a person approves one" in asks
        assert "write asks" not in asks

        await allow_hour(visitor, first, "/srv/app")
        assert (await agent.settled(first))["state"] == DONE
        assert await states(agent, write("/srv/app/d")) == [DONE]
        waiting = await propose(agent, move("d"))
        assert waiting["state"] == WAITS
        await desk.approve(waiting)
        assert (await agent.settled(waiting))["state"] == DONE
        assert await states(agent, move("e")) == [DONE]
