"""The added steps of a release's articles are sent once after an upgrade, on the approval that the article has."""

import pytest

from tests.repo.tree import ROOT
from tests.support.added_steps import COPY, TOKEN, Social, states, write_secret
from tests.support.pictures import png
from tests.support.releases import RELEASED, ReleasedHome, changes, definitions_of, status_once
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Home
from tests.testbeds.vendors import wechat

pytestmark = pytest.mark.xdist_group(__name__)
STEPS = """
[intent.social]
file = "intents/social.toml"
url = "{social}"
token_file = "secrets/social"

[intent.wechat]
file = "intents/wechat.toml"
url = "{wechat}"
app_id = "{app_id}"
app_secret_file = "secrets/wechat"

[site.blog.steps.social]
arguments = {{ title = "${{article.title}}", html = "${{article.html}}" }}

[site.blog.steps.wechat_draft]
intent = "wechat.save_draft"
arguments = {{ title = "${{article.title}}", content = "${{article.html}}", cover = "${{article.picture}}" }}

[site.blog.steps.wechat]
intent = "wechat.publish"
arguments = {{ media_id = "${{steps.wechat_draft.id}}" }}
"""
TITLES = {"published": "绿茶的泡法", "approved": "Grüner Tee", "waiting": "Tea & milk"}
"""By the state in which the release leaves each article."""


class LimitedSocial(Social):
    """Refuses every post while `is_limited`."""

    is_limited = True

    def respond(self, request):
        if self.is_limited:
            return 429, {"error": "Too many requests"}
        return super().respond(request)


class LimitedWeChat(wechat.WeChat):
    """Saves drafts, but publishes none while `is_limited`."""

    is_limited = True

    def respond(self, request):
        if self.is_limited and request.path.endswith("freepublish/submit"):
            self.refuse("freepublish/submit", 45011, "api minute-quota reach limit")
        return super().respond(request)


def home_with_steps(release, folder, social, account):
    old = ReleasedHome(folder / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    intents = old.path / "intents"
    intents.mkdir(exist_ok=True)
    (intents / "social.toml").write_text(COPY.replace("NAME", "social"))
    (intents / "wechat.toml").write_text((release / "server/intents/_shipped/systems/wechat.toml").read_text())
    write_secret(old.path, "social", TOKEN)
    write_secret(old.path, "wechat", wechat.APP_SECRET)
    with (old.path / "remit.toml").open("a") as settings:
        settings.write(STEPS.format(social=social.url, wechat=account.url, app_id=wechat.APP_ID))
    assert changes(definitions_of(release, old.path), definitions_of(ROOT, old.path)) == {}
    old.issue("--site", "blog", "--uses", "30", "--open", "30")
    return old


async def write_history(old, proposals, account):
    """Return the articles' IDs. The published one has its WeChat draft, and its other two steps were refused."""
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name, proposal in proposals.items():
                ids[name] = (await agent.propose(**proposal))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
            assert old.approve(ids["published"]).code == 0
            await status_once(agent, ids["published"], lambda _: account.sent("freepublish/submit"))
    assert old.approve(ids["approved"]).code == 0
    return ids


@pytest.mark.parametrize("release", ["339c33d7"], indirect=True)
async def test_released_steps_and_wechat_drafts_are_sent_once(release, tmp_path):
    with LimitedSocial() as social, LimitedWeChat() as account:
        account.polls = 0
        old = home_with_steps(release, tmp_path, social, account)
        common = {"content": "It costs 99.", "featured_image": old.stored("cover.png", png(1))}
        proposals = {name: {"article_id": name, "title": title, **common} for name, title in TITLES.items()}
        ids = await write_history(old, proposals, account)
        assert social.writes
        assert (social.posted, len(account.drafts), account.published) == ([], 1, [])

        social.is_limited = False
        account.is_limited = False
        new = Home(old.path)
        assert new.remit("upgrade", "--check").code == 0
        assert new.remit("migrate").code == 0
        with reachable(new) as server:
            async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
                assert new.approve(ids["waiting"]).code == 0
                for name, proposal in proposals.items():
                    done = await status_once(agent, ids[name], lambda status: status["done"])
                    assert states(done) == dict.fromkeys(("social", "wechat_draft", "wechat"), "SUCCESS"), done
                    assert (await agent.propose(**proposal))["command_id"] == ids[name]

    assert sorted(body["title"] for _, body in social.posted) == sorted(TITLES.values())
    assert sorted(copy["title"] for copy in account.published) == sorted(TITLES.values())
    assert (account.drafts, list(account.pictures.values())) == ({}, [png(1)] * len(TITLES))
    assert new.remit("verify").code == 0


@pytest.mark.parametrize("release", ["339c33d7"], indirect=True)
async def test_a_step_does_not_send_what_an_edit_in_the_release_has_corrected(release, tmp_path):
    with LimitedSocial() as social, LimitedWeChat() as account:
        old = home_with_steps(release, tmp_path, social, account)
        token = old.token.read_text().strip()
        article = {"article_id": "tea", "title": "Tea", "featured_image": old.stored("cover.png", png(1))}
        with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
            async with http_agent(server.mcp, token) as agent:
                first = await publish(old, agent, **article, content="It costs 99.")
                await status_once(agent, first, lambda _: account.sent("freepublish/submit"))
                correction = await publish(old, agent, **article, content="It costs 999.", version=2)
                assert (await agent.settled(correction))["state"] == "SUCCESS"

        social.is_limited = False
        account.is_limited = False
        new = Home(old.path)
        assert new.remit("migrate").code == 0
        with reachable(new) as server:
            async with http_agent(server.mcp, token) as agent:
                at_rest = {"SUCCESS", "AWAITING_APPROVAL"}
                status = await status_once(agent, first, lambda status: set(states(status).values()) <= at_rest)

    assert (social.posted, account.published) == ([], [])
    assert states(status) == {"social": "AWAITING_APPROVAL", "wechat_draft": "SUCCESS", "wechat": "AWAITING_APPROVAL"}


@pytest.mark.parametrize("release", ["339c33d7"], indirect=True)
async def test_one_command_updates_wechat_and_waiting_steps_still_finish(release, tmp_path):
    with Social() as social, LimitedWeChat() as account:
        account.polls = 0
        old = home_with_steps(release, tmp_path, social, account)
        (old.path / "intents/wechat.toml").unlink()
        assert old.remit("wrap", "wechat", "--yes").code == 0
        content = f"Tea.\n\n![A cup]({old.stored('cup.png', png(2))})"
        common = {"content": content, "featured_image": old.stored("cover.png", png(1))}
        proposals = {name: {"article_id": name, "title": title, **common} for name, title in TITLES.items()}
        ids = await write_history(old, proposals, account)

        account.is_limited = False
        new = Home(old.path)
        assert new.remit("migrate").code == 0
        assert new.remit("wrap", "wechat", "--yes").code == 0
        with reachable(new) as server:
            async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
                assert new.approve(ids["waiting"]).code == 0
                ids["new"] = await publish(new, agent, article_id="new", title="New", **common)
                for command_id in ids.values():
                    done = await status_once(agent, command_id, is_done_or_has_asking_step)
                    assert set(states(done).values()) == {"SUCCESS"}, done

    pictures = {copy["title"]: account.pictures_in(copy) for copy in account.published}
    assert pictures == {title: [] for title in TITLES.values()} | {"New": [png(2)]}
    assert (len(account.published), account.drafts) == (4, {})


@pytest.mark.parametrize("release", ["22eabc42", "2fd7ef6e"], indirect=True)
async def test_released_wechat_copies_arrive_once_with_their_pictures(release, tmp_path):
    with LimitedSocial() as social, LimitedWeChat() as account:
        account.polls = 0
        old = home_with_steps(release, tmp_path, social, account)
        cup = old.stored("cup.png", png(2))
        pot = old.stored("pot.png", png(3))
        content = f'他说"温杯"。\n\n![A cup]({cup})\n\n见[茶谱](https://example.org/tea)。\n\n![A pot]({pot})'
        common = {"content": content, "featured_image": old.stored("cover.png", png(1))}
        proposals = {name: {"article_id": name, "title": title, **common} for name, title in TITLES.items()}
        ids = await write_history(old, proposals, account)
        assert (social.posted, len(account.drafts), account.published) == ([], 1, [])

        social.is_limited = False
        account.is_limited = False
        new = Home(old.path)
        assert new.remit("upgrade", "--check").code == 0
        assert new.remit("migrate").code == 0
        with reachable(new) as server:
            async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
                assert new.approve(ids["waiting"]).code == 0
                for name, proposal in proposals.items():
                    done = await status_once(agent, ids[name], is_done_or_has_asking_step)
                    assert states(done) == dict.fromkeys(("social", "wechat_draft", "wechat"), "SUCCESS"), done
                    assert (await agent.propose(**proposal))["command_id"] == ids[name]

    pictures = {copy["title"]: account.pictures_in(copy) for copy in account.published}
    assert pictures == {title: [png(2), png(3)] for title in TITLES.values()}
    assert (len(account.published), len(social.posted), account.drafts) == (3, 3, {})
    assert new.remit("verify").code == 0


@pytest.mark.parametrize("release", ["22eabc42"], indirect=True)
async def test_a_released_request_to_send_the_old_text_still_needs_one_approval(release, tmp_path):
    with LimitedSocial() as social, LimitedWeChat() as account:
        old = home_with_steps(release, tmp_path, social, account)
        token = old.token.read_text().strip()
        article = {"article_id": "tea", "title": "Tea", "skip_steps": ["wechat_draft"]}
        with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
            async with http_agent(server.mcp, token) as agent:
                first = await publish(old, agent, **article, content="It costs 99.")
                await status_once(agent, first, lambda _: social.writes)
                await publish(old, agent, **article, content="It costs 999.", version=2)
                asking = await status_once(agent, first, is_done_or_has_asking_step)
        assert old.approve(asking["nested_sagas"][0]["resource_id"]).code == 0

        social.is_limited = False
        new = Home(old.path)
        assert new.remit("migrate").code == 0
        with reachable(new) as server:
            async with http_agent(server.mcp, token) as agent:
                await status_once(agent, first, lambda status: status["done"])

    assert ["costs 99." in body["html"] for _, body in social.posted] == [True]


def is_done_or_has_asking_step(status):
    return status["done"] or "AWAITING_APPROVAL" in states(status).values()


async def publish(home, agent, **proposal):
    command_id = (await agent.propose(**proposal))["command_id"]
    assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
    assert home.approve(command_id).code == 0
    return command_id
