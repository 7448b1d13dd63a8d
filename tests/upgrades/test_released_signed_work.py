"""Plans under an hour's rule, stopped sagas and articles with pictures that a release has left behind."""

import re

import httpx
import pytest

from tests.support.pictures import data_url, png
from tests.support.releases import RELEASED, ReleasedHome, rule_present, status_once, wrap_with
from tests.support.wrapping.rules import TEXT
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.real import page, rows_of
from tests.system.e2e.world import Home, answer
from tests.system.editorial.steps import new_article
from tests.testbeds.tools_mcp import Upstream, tool
from tests.upgrades.conftest import releases_since
from tests.upgrades.site_home import home_for

pytestmark = [
    pytest.mark.xdist_group(__name__),
    pytest.mark.parametrize("release", releases_since("d2c62a84"), indirect=True),
]
ROLLOUT = """
from pathlib import Path

from pydantic import BaseModel

import remit


class Rollout(BaseModel):
    version: str
    nodes: list[str]


def install(ctx):
    with Path(LEDGER).open("a") as ledger:
        print(f"{ctx.args.version}/{ctx.item}", file=ledger)


steps = [remit.Step("install", install, for_each="nodes", max_items=5)]
intent = remit.Intent("rollout", summary="Install a version.", arguments=Rollout, key="version", steps=steps)
"""


def serving(old, *options):
    return reachable(old, *options, command=RELEASED, PYTHONPATH=str(old.source))


async def ended(agent, command_id):
    return await status_once(agent, command_id, lambda status: status["done"])


async def propose_writes(agent, *paths, **of_first_call):
    calls = [{"tool": "propose_files_write", "arguments": {"path": path}} for path in paths]
    calls[0]["arguments"] |= of_first_call
    return answer(await agent.call("propose_plan", title="Write", calls=calls, wait_seconds=0))["command_id"]


async def test_an_hours_rule_approves_the_plans_in_its_folder_and_no_others(release, tmp_path):
    """With `exit`, the server ends without a response. That leaves a plan half run, with the rule's approval."""
    write = tool("write", {"path": TEXT, "exit": {"type": "boolean"}}, required=["path"])
    upstream = Upstream(tmp_path / "server", write)
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    wrap_with(old, "files", upstream)
    old.issue("--system", "files", "--allow-rules", "--uses", "50", "--open", "50")
    token = old.token.read_text().strip()
    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            first = await propose_writes(agent, "/srv/app/a", "/srv/app/b")
            content_hash = (await agent.settled(first))["approval"]["content_hash"]
            signed = ("--hash", content_hash, "--operator-key", str(old.operator_key))
            assert old.remit("approve", first, *signed, "--allow-hour", "--under", "/srv/app").code == 0
            assert (await ended(agent, first))["state"] == "SUCCESS"

            half_run = await propose_writes(agent, "/srv/app/c", "/srv/app/d", exit=True)
            await status_once(agent, half_run, lambda status: "remit review" in status["say_to_user"])
    rule_present(old)
    with serving(old, "--no-worker") as server:
        async with http_agent(server.mcp, token) as agent:
            queued = await propose_writes(agent, "/srv/app/e", "/srv/app/f")
    assert len(upstream.received()) == 3

    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            for command_id in (half_run, queued):
                assert (await ended(agent, command_id))["state"] == "SUCCESS"
            later = await propose_writes(agent, "/srv/app/g", "/srv/app/h")
            assert (await agent.settled(later))["state"] == "SUCCESS"
            outside = await propose_writes(agent, "/srv/app/i", "/srv/other/j")
            assert (await agent.settled(outside))["state"] == "AWAITING_APPROVAL"
    written = sorted(each["arguments"]["path"] for each in upstream.received())
    assert written == [f"/srv/app/{name}" for name in "abcdefgh"]
    assert new.remit("verify").code == 0


async def test_a_stopped_saga_sends_nothing_more_and_a_requested_pause_holds(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    ledger = tmp_path / "ledger"
    (old.path / "rollout.py").write_text(ROLLOUT.replace("LEDGER", repr(str(ledger))))
    with (old.path / "remit.toml").open("a") as settings:
        settings.write('\n[intent.rollout]\nfile = "rollout.py"\n')
    old.issue("--system", "rollout", "--uses", "9", "--open", "9")
    token, ids = old.token.read_text().strip(), {}

    async def propose(agent, version):
        return answer(await agent.call("propose_rollout", version=version, nodes=["a", "b", "c"]))["command_id"]

    async def run_until_held(home, agent, command_id):
        assert home.approve(command_id).code == 0
        await status_once(agent, command_id, lambda status: status["state"] == "HELD")

    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            for name in ("stopped", "stopping", "waiting"):
                ids[name] = await propose(agent, name)
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
                assert old.remit("hold", ids[name], "--after", "install_2").code == 0
            for name in ("stopped", "stopping"):
                await run_until_held(old, agent, ids[name])
            assert old.remit("cancel", ids["stopped"], "--keep-done").code == 0
            assert (await ended(agent, ids["stopped"]))["state"] == "PARTLY_DONE"
    assert old.remit("cancel", ids["stopping"], "--keep-done").code == 0

    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            await run_until_held(new, agent, ids["waiting"])
            assert new.remit("cancel", ids["waiting"], "--keep-done").code == 0
            for name, command_id in ids.items():
                status = await ended(agent, command_id)
                assert (status["state"], status["error_code"]) == ("PARTLY_DONE", "stopped_early"), name
                assert await propose(agent, name) == command_id
    assert ledger.read_text().split() == [f"{name}/{node}" for name in ids for node in "ab"]
    assert new.remit("verify").code == 0


def download(url):
    return httpx.get(url, trust_env=False, timeout=60).content


@pytest.mark.services
async def test_a_waiting_article_is_published_with_each_picture_once(release, tmp_path, wordpress):
    old, new = home_for(release, tmp_path, wordpress), Home(tmp_path / "home")
    token = old.token.read_text().strip()
    cover, jars = png(41, 61, 30), png(42, 62, 30)
    proposal = new_article(featured_image=data_url(cover), content=f"Boil the plums.\n\n![Jars]({data_url(jars)})")
    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            command_id = answer(await agent.call("propose_publish", **proposal))["command_id"]
            signed = (await agent.settled(command_id))["approval"]["content_hash"]

    def newest_pictures():
        return [each["id"] for each in wordpress.rest("GET", "/wp/v2/media?orderby=id").body]

    uploaded = newest_pictures()
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            assert answer(await agent.call("propose_publish", **proposal))["command_id"] == command_id
            assert new.remit("approve", command_id, "--hash", signed, "--operator-key", str(new.operator_key)).code == 0
            status = await ended(agent, command_id)
    assert (status["state"], status["live"]) == ("SUCCESS", True)
    assert newest_pictures() == uploaded
    (row,) = rows_of(wordpress, proposal["title"])
    post = wordpress.rest("GET", f"/wp/v2/posts/{row.post_id}").body
    cover_url = wordpress.rest("GET", f"/wp/v2/media/{post['featured_media']}").body["source_url"]
    (jars_tag,) = re.findall(r'<img [^>]*alt="Jars"[^>]*>', page(status["url"])[1])
    jars_url = re.search(r' src="([^"]+)"', jars_tag)[1]
    assert (download(cover_url), download(jars_url)) == (cover, jars)
    assert new.remit("verify").code == 0
