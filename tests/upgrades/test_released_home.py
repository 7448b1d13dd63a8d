"""A home written by a release opens, and its in-flight commands finish with one effect each.

A changed marker would duplicate a post here, a changed key or fingerprint would break deduplication, and a changed
policy hash or signed text would leave a command waiting.
"""

import asyncio

import pytest

from execution.store.opening import HEAD
from server.configuration.loader import POSTGRESQL_MARKER
from tests.server.intents.declared.conftest import api as api
from tests.support.desk import Desk
from tests.support.intents.http import shop as shop
from tests.support.pictures import png
from tests.support.releases import RELEASED, ReleasedHome, add_documented_refund, running_up
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable, token_of
from tests.system.e2e.world import COMMAND_MAX_S, Home, answer
from tests.upgrades.conftest import releases_since

pytestmark = pytest.mark.xdist_group(__name__)
LISTINGS = (("ls",), ("ls", "--articles"), ("acts",), ("token", "ls"), ("access", "ls"), ("verify",))


def article(name, **changes):
    content = "A wrapped\nline with `code` and a note.[^1]\n\n[^1]: The note.\n\nBest regards,\nThe team"
    return {"article_id": name, "title": f"Über 咖啡 & {name}", "content": content, "notify": ["team"], **changes}


def json_paths(value, path=""):
    if isinstance(value, dict):
        return {path}.union(*(json_paths(item, f"{path}.{key}") for key, item in value.items()))
    if isinstance(value, list):
        return {path}.union(*(json_paths(item, f"{path}[]") for item in value))
    return {path}


async def write_history(old, token, proposals):
    """Leave each command in the state that its name describes, and return the command ids by name."""
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            for name in ("finished", "waiting", "approved", "rejected", "interrupted"):
                ids[name] = (await agent.propose(**proposals[name]))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
            assert old.approve(ids["finished"]).code == 0
            assert (await agent.settled(ids["finished"]))["state"] == "SUCCESS"
        committed = old.path.parent / "committed"
        old.sandbox.arm(match="POST /wp-json/wp/v2/posts/", kind="pause_after_commit", signal=str(committed))
        assert old.approve(ids["interrupted"]).code == 0
        await asyncio.to_thread(wait_until, committed.exists, timeout_s=COMMAND_MAX_S)
        server.process.kill()
    assert old.approve(ids["approved"]).code == 0
    with reachable(old, "--no-worker", command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            ids["queued"] = (await agent.propose(**proposals["queued"]))["command_id"]
    return ids


async def check_released_reads(agent, release):
    """A released token reads what it could read before, and no more."""
    if release.name in ("becd991", "f4ef66b"):
        assert (await agent.refused("query_command_status", read="posts"))["code"] == "read_not_granted"
        return
    found = answer(await agent.call("query_command_status", read="posts"))
    assert ("does not cover the footer" in found.get("note", "")) == (release.name == "edee107")


async def test_a_released_home_opens_and_its_commands_finish(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    token = token_of(old, "--uses", "20", "--open", "20")
    proposals = {name: article(name) for name in ("finished", "waiting", "approved", "rejected", "interrupted")}
    proposals["queued"] = article("queued", featured_image=old.stored("lead.png", png(1)))
    proposals["finished"]["featured_image"] = cover = old.stored("cover.png", png(2))
    if (release / "execution/sagas/publishing/inline_images.py").exists():
        proposals["approved"]["content"] += f"\n\n![Beds]({old.stored('beds.png', png(3))})"
    ids = await write_history(old, token, proposals)

    reads = [*LISTINGS, *((verb, ids["finished"]) for verb in ("status", "why", "journal"))]
    reads.append(("approve", ids["waiting"], "--show"))
    released = {} if release.name in releases_since("03cae0452") else {("access", "ls"): ("decision", "ls")}
    before = {words: old.remit(*released.get(words, words)).document for words in reads}
    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    for words, document in before.items():
        assert json_paths(document) - json_paths(new.remit(*words).document) == set(), words

    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            for name, proposal in proposals.items():
                assert (await agent.propose(**proposal))["command_id"] == ids[name]
            await check_released_reads(agent, release)
            assert new.remit("reject", ids["rejected"], "--reason", "not needed").code == 0
            for name in ("waiting", "queued"):
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
                assert new.approve(ids[name]).code == 0
            states = {name: (await agent.settled(command_id))["state"] for name, command_id in ids.items()}
            assert states == dict.fromkeys(ids, "SUCCESS") | {"rejected": "COMPENSATED"}
            effects = new.sandbox.effects()
            assert sorted(post["status"] for post in effects["posts"]) == ["publish"] * 5 + ["trash"]
            assert len(effects["messages"]) == 5

            revised = article("finished", version=2, content="Updated.", featured_image=cover)
            update = (await agent.propose(**revised))["command_id"]
            assert (await agent.settled(update))["state"] == "AWAITING_APPROVAL"
            assert new.approve(update).code == 0
            updated = await agent.settled(update)
            assert (updated["state"], updated["url"]) == ("SUCCESS", before["status", ids["finished"]]["url"])
            assert new.sandbox.effects()["media"] == effects["media"]
        assert new.remit("audit", "--pace", "0").document["findings"] == []
    assert new.remit("verify").code == 0


@pytest.mark.parametrize("release", ["f4ef66b"], indirect=True)
async def test_up_migrates_a_home_keeping_its_rules_and_granting_no_new_reads(release, tmp_path, shop):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    add_documented_refund(old, shop.url)
    limits = ("--amount", "amount", "--each", "5", "--total", "6")
    assert old.remit("rule", "add", "small", "--intent", "refund", *limits).code == 0
    amounts = {"finished": 1, "waiting": 15, "queued": 2, "later": 3}
    shop.routes |= {f"GET /orders/{name}": (200, {"paid": True, "total": 20}) for name in (*amounts, "over")}

    async def refund(agent, name):
        proposed = answer(await agent.call("propose_refund", order_id=name, amount=amounts[name]))
        return await agent.settled(proposed["command_id"])

    with running_up(old, RELEASED, old.variables) as url:
        async with http_agent(url, old.token.read_text().strip()) as agent:
            before = {name: await refund(agent, name) for name in ("finished", "waiting")}
        assert [each["state"] for each in before.values()] == ["SUCCESS", "AWAITING_APPROVAL"]
        assert new.remit("up").error == "store_unavailable"
    with reachable(old, "--no-worker", command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            before["queued"] = answer(await agent.call("propose_refund", order_id="queued", amount=2, wait_seconds=0))

    with running_up(new) as url:
        assert new.approve(before["waiting"]["command_id"]).code == 0
        async with http_agent(url, token := new.token.read_text().strip()) as agent:
            after = {name: await refund(agent, name) for name in amounts}
            over = answer(await agent.call("propose_refund", order_id="over", amount=1))
            assert "budget" in (await agent.settled(over["command_id"]))["approval"]["why_manual"]
            assert "remit up --new-access" in (await agent.refused("query_command_status", read="posts"))["fix"]
        assert new.remit("up", "--new-access").code == 0
        wait_until(lambda: new.token.read_text().strip() != token, timeout_s=COMMAND_MAX_S)
        async with http_agent(url, new.token.read_text().strip()) as agent:
            assert answer(await agent.call("query_command_status", read="authors"))["untrusted"]["authors"]
    assert {each["state"] for each in after.values()} == {"SUCCESS"}
    assert all(after[name]["command_id"] == each["command_id"] for name, each in before.items())
    assert sorted(row["amount"] for row in shop.refunds) == sorted(amounts.values())
    assert new.remit("verify").code == 0

    (backup,) = (new.path / "backups").glob("*.db")
    assert backup.stat().st_mode & 0o777 == 0o600
    for file in new.path.glob("remit.db-*"):
        file.unlink()
    backup.replace(new.path / "remit.db")
    assert len(old.remit("ls").document["commands"]) == len(before)


@pytest.mark.services
@pytest.mark.parametrize("release", ["f4ef66b"], indirect=True)
def test_a_released_journal_in_postgresql_is_migrated_without_a_freeze(release, tmp_path, postgres_url):
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    assert old.remit("move-to-postgresql", postgres_url).code == 0
    old.issue()
    assert new.remit("up").error == "store_too_old"
    assert new.remit("migrate").document == {"before": "0013", "after": HEAD}
    assert (new.remit("ls").document["frozen"], new.remit("reads").document["reads"]) == ([], [])
    assert new.remit("token", "inspect", str(old.token)).document["reads"] == []


@pytest.mark.services
def test_the_release_cannot_open_a_journal_that_moved_to_postgresql(release, tmp_path, postgres_url):
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    assert new.remit("migrate").code == 0
    original = new.settings.read_text()
    assert new.remit("move-to-postgresql", postgres_url).code == 0
    new.settings.write_text(original)
    (new.home / POSTGRESQL_MARKER).unlink()  # the journal itself must refuse
    assert old.remit("ls").error == ("store_too_new" if release.name == "becd991" else "store_unusable")
