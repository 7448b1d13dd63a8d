"""Rules for folders and for several tools, and the short rules that `remit up` accepts by default."""

import jwt
import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.rules.rules import list_rules
from tests.support.wrapping.rules import DONE, TEXT, WAITS, add, serving_like_up, states
from tests.support.wrapping.rules import upstream as upstream
from tests.testbeds.tools_mcp import Upstream, tool


async def test_a_folder_rule_covers_the_tools_with_paths_and_nothing_outside(desk, upstream):
    added = await add(desk, "--intent", "files", "--under", "/notes/")
    assert list(added.document["covers"]) == ["files.move", "files.write"]
    inside = [
        ("write", {"path": "/notes/a", "content": "x"}),
        ("move", {"source": "/notes/a", "destination": "/notes/b"}),
    ]
    outside = [
        ("write", {"path": "/notes/../etc/a"}),
        ("write", {"path": "/notes-old/a"}),
        ("write", {"path": "/notes/a", "backupPath": "/etc/a"}),
        ("write", {"path": "/notes/a", "undeclared": "/etc/a"}),
        ("move", {"source": "/etc/a", "destination": "/notes/b"}),
        ("move", {"source": "/notes/a", "destination": "/etc/b"}),
        ("wipe", {}),
    ]
    async with desk.serving("--allow-rules", "--uses", "20", "--open", "20") as agent:
        assert await states(agent, *inside, *outside) == [DONE] * 2 + [WAITS] * len(outside)
    assert [(call["name"], call["arguments"]) for call in upstream.received()] == inside


async def test_a_folder_rule_limits_the_other_end_and_shows_what_may_differ(desk, tmp_path):
    ends = {"move": ["source", "target"], "copy": ["path", "to"], "convert": ["file", "output"]}
    tools = [tool(name, dict.fromkeys(each, TEXT), required=each) for name, each in ends.items()]
    stage = tool(
        "stage", {"repo_path": TEXT, "files": TEXT, "to": {"type": "integer"}}, required=["repo_path", "files"]
    )
    await desk.wrapped("files", command=Upstream(tmp_path / "server", *tools, stage).command)
    desk.edit("files", "stage", free=["files"])
    covers = (await add(desk, "--intent", "files", "--under", "/notes")).document["covers"]
    assert {name: set(each["under"]) for name, each in covers.items()} == {
        f"files.{name}": set(each) for name, each in (ends | {"stage": ["repo_path"]}).items()
    }
    async with open_installation(load_config(desk.home)) as at:
        (rule,) = await list_rules(at)
    assert ("may differ", "files, to of files.stage") in rule.rows()
    assert ("approves", "files by any agent") in rule.rows()


async def test_tools_share_one_budget_and_an_edited_one_drops_out(desk, upstream):
    assert (await add(desk, "--intent", "files.w*,files.move", count=2)).code == 0
    desk.edit("files", "move", timeout_s=5)
    (rule,) = (await desk.asks("rule", "ls")).document["rules"]
    assert (rule["state"], "files.move" in rule["warnings"][0]) == ("active", True)
    calls = [
        ("move", {"source": "a", "destination": "b"}),
        ("write", {"path": "a"}),
        ("wipe", {}),
        ("write", {"path": "b"}),
    ]
    async with desk.serving("--allow-rules") as agent:
        assert await states(agent, *calls) == [WAITS, DONE, DONE, WAITS]
    assert (await desk.asks("rule", "revoke", "rule")).document["state"] == "revoked"


async def test_a_rule_that_would_not_do_what_it_says_is_refused_or_flagged(desk, upstream):
    for options, cause in [
        (("files.move", "--under", "destination=/notes/archive"), '"source"'),
        (("files.move", "--under", "notes"), "not a folder"),
        (("files.move", "--under", "/notes/../etc"), "not a folder"),
        (("files.wipe", "--under", "/notes"), "no argument for a path"),
        (("files.write,other.write",), "other.write"),
    ]:
        assert cause in (await add(desk, "--intent", *options)).document["error"]["message"]
    starred = await add(desk, "--intent", "files.move", "--where", "destination=/notes/archive/*")
    assert "--under destination=/notes/archive" in starred.document["warnings"][0]


async def test_up_accepts_only_short_rules_that_name_its_agent(desk, upstream):
    async with serving_like_up(desk) as agent:
        assert "why_manual" not in (await agent.propose("files_wipe", {"text": "first"}))["approval"]
        await add(desk, "--intent", "files", "--agent", "writer", "--for", "61m", name="long")
        await add(desk, "--intent", "files", "--for", "1h", name="anyone")
        waiting = await agent.propose("files_wipe", {"text": "second"})
        assert "--allow-rules" in waiting["approval"]["why_manual"]
        await add(desk, "--intent", "files", "--agent", "writer", "--for", "1h", name="short")
        assert (await agent.propose("files_wipe", {"text": "third"}))["approval"]["rule"] == "short"
    async with desk.serving() as agent:
        assert await states(agent, ("wipe", {"text": "fourth"})) == [WAITS]
    assert [call["arguments"] for call in upstream.received()] == [{"text": "third"}]


@pytest.mark.parametrize(
    ("options", "approval"),
    [((), "short_rule_or_human"), (("--no-rules",), "human:1"), (("--allow-rules",), "rule_or_human")],
)
def test_the_options_of_up_choose_the_rules_that_its_token_accepts(desk, upstream, monkeypatch, options, approval):
    async def only_issue_the_token(session, verbose):
        await session.renewal.check()
        return False

    monkeypatch.setattr("server.cli.run.up.UpSession.run", only_issue_the_token)
    assert desk.remit("up", *options).code == 0
    claims = jwt.decode((desk.home / "tokens/writer").read_text().strip(), options={"verify_signature": False})
    assert claims["authorization_details"][0]["constraints"]["approval"] == approval
