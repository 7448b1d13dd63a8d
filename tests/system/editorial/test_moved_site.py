"""A site moves to another URL, and an agency has a hundred sites."""

import contextlib
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

import pytest

from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.roles import OperatorVerb
from tests.system.cluster.deployment import configure
from tests.system.editorial.steps import approve, new_article, published
from tests.system.reads.conftest import Newsroom, newsroom
from tests.testbeds.delay_proxy import delay_proxy


@contextlib.asynccontextmanager
async def restarted(room):
    async with contextlib.AsyncExitStack() as stack:
        again = Newsroom(room.desk, None, stack)
        await again.start()
        yield again


@pytest.mark.services
async def test_articles_keep_their_history_and_waiting_ones_continue(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    updated, withdrawn, waiting = (new_article() for _ in range(3))
    with delay_proxy(urlsplit(wordpress.url).port, 0) as former:
        former_url = f"http://127.0.0.1:{former.port}"
        async with newsroom(tmp_path, former_url, editor.login, editor.application_password) as room:
            await room.token("--site blog --unpublish")
            _, post = await published(room, **updated)
            await published(room, **withdrawn)
            command_id = (await room.propose(**waiting))["command_id"]
            publish_at = (datetime.now(UTC) + timedelta(days=30)).isoformat()
            _, scheduled = await approve(room, await room.propose(**new_article(publish_at=publish_at)))

    moved = await room.remit(f"move-site blog {wordpress.url}/wp-admin/")
    assert (len(moved["articles"]["same"]), set(moved["continued"])) == (2, {command_id, scheduled["command_id"]})
    assert not (await room.remit(f"move-site blog {wordpress.url}"))["moved"]
    async with restarted(room) as room:
        subject, done = await approve(room, await room.propose(**updated | {"version": 2, "content": "Stir."}))
        assert (done["state"], subject["target"]["post_id"]) == ("SUCCESS", str(post["id"]))
        assert done["url"].startswith(wordpress.url)

        proposed = await room.propose(site="blog", article_id=withdrawn["article_id"], version=1, unpublish=True)
        subject, done = await approve(room, proposed)
        assert (done["state"], subject["target"]["url"].startswith(wordpress.url)) == ("SUCCESS", True)

        _, done = await approve(room, await room.settled(await room.query(command_id=command_id)))
        assert (done["state"], done["url"].startswith(wordpress.url)) == ("SUCCESS", True), done
        _, again = await approve(room, await room.settled(await room.query(command_id=scheduled["command_id"])))
        assert again["state"] == scheduled["state"]


@pytest.mark.services
async def test_another_site_is_refused_and_a_revoked_command_is_not_continued(room, wordpress):
    await published(room, **new_article())
    waiting = await room.propose(**new_article())
    await room.stack.aclose()
    await room.remit("revoke agent writer")
    assert (await room.desk.asks("move-site", "blog", wordpress.url)).error == "not_authorised"
    editor = wordpress.users["editor"]
    room.desk.rewrite('user = "editor1"', f'user = "{editor.login}"')
    (room.desk.home / "secrets/blog.password").write_text(editor.application_password)
    before = room.desk.settings.read_text()
    for name, code in (("blog", "site_differs"), ("news", "unknown_system")):
        assert (await room.desk.asks("move-site", name, wordpress.url)).error == code
    assert room.desk.settings.read_text() == before
    moved = await room.remit(f"move-site blog {wordpress.url} --allow-missing")
    assert (moved["continued"], moved["stopped"]) == ([], [waiting["command_id"]])


async def test_the_agent_of_remit_up_reads_and_publishes_on_a_hundred_sites(room):
    await room.stack.aclose()
    account = {"url": room.sandbox.url, "user": "editor1", "password_file": "secrets/blog.password"}
    names = [f"bakery-and-coffee-house-{number:03}.example" for number in range(100)]
    sites = {name: account | {"read_drafts": name == names[0]} for name in names}
    configure(room.desk.home, site=sites)
    async with restarted(room) as agency:
        who = acting_operator(agency.at, None, OperatorVerb.TOKEN_ISSUE)
        renewal = TokenRenewal(who=who, agent="writer", ttl_s=900, lifts_limits=True)
        await renewal.choose_decision(None, new=True, days=30)
        await renewal.check()
        assert renewal.problem is None
        reads = (await agency.remit(f"token inspect {agency.token_file}"))["reads"]
        assert sorted(reads) == sorted(renewal.decision.reads)
        article = new_article(site=names[-1])
        await agency.publish(**article)
        assert article["title"] in str(await agency.query(site=names[50], read="posts"))
        assert len((await agency.query(detail="detailed"))["sites"]) == 102
