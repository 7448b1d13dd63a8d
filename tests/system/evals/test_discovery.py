"""An agent finds names, versions and its own text through query_command_status, and nothing beyond its token."""

import pytest

from server.gateway.results import to_compact_json
from tests.support.access.tokens import limited
from tests.system.evals.play import Play
from tests.system.integration.world import world_at
from tests.system.security import forge


@pytest.fixture
async def play(tmp_path):
    async with world_at(tmp_path) as world:
        yield Play(world, "discovery")


async def query(play, caller=None, **arguments):
    return await play.call("query_command_status", arguments, caller)


async def test_limits_and_errors_reveal_nothing_outside_the_token_scope(play):
    caller = limited(play, 3)
    await play.propose(caller)
    found = await query(play, caller, detail="detailed")
    assert [(each.objects, each.proposals_left, each.max_content_bytes) for each in found.limits] == [
        (["blog/*"], 2, 10_000)
    ]
    for refused in (
        await play.propose(caller, site=None),
        await play.propose(caller, site="https://blog.example.org"),
        await query(play, caller, article_id="tea", site="shop"),
    ):
        assert refused.fix.endswith("`site`: blog.")
    assert "Allowed" not in (await play.propose(play.nobody, site=None)).fix


async def test_an_edit_starts_from_the_published_version_and_notifies_nobody_again(play):
    first = await play.propose(article_id="tea", content="Hot watr.", excerpt="Tea", notify=["team"])
    await play.world.settle(first.command_id)
    assert (await query(play, article_id="tea", for_edit=True)).edit.arguments["notify"] == ["team"]
    await play.world.approve(first.command_id)
    await play.world.settle(first.command_id)
    failed = await play.propose(article_id="tea", version=2, content="Other.", categories=["Missing"])
    await play.world.settle(failed.command_id)

    found = await query(play, article_id="tea", for_edit=True)
    arguments = found.edit.arguments
    assert (found.command_id, found.next_version) == (failed.command_id, 3)
    assert (arguments["content"], arguments["excerpt"], "notify" in arguments) == ("Hot watr.", "Tea", False)
    assert (await query(play, command_id=failed.command_id, for_edit=True)).edit.arguments["content"] == "Other."
    await play.call(found.edit.tool, arguments | {"content": "Hot water.", "wait_seconds": 0})
    assert (await query(play, command_id=first.command_id, for_edit=True)).edit.arguments["content"] == "Hot water."


async def test_article_text_is_returned_only_to_its_author_with_a_covering_token(play):
    await play.propose(article_id="tea", site="shop", title="Oolong", content="Oolong.")
    everything = [play._publishing("site/shop/*"), forge.query_detail(resources=["command/any"])]
    auditor = play.caller(sub="agent:auditor", authorization_details=everything)
    for caller in (auditor, limited(play, 1)):
        assert (await query(play, caller, article_id="tea", for_edit=True)).edit.arguments is None
    assert "Oolong" not in to_compact_json(await query(play, auditor, unfinished=True))
    assert (await query(play, auditor, search="oolong")).commands == []
    hidden = await query(play, play.other(), article_id="tea", for_edit=True)
    assert (hidden.code, hidden.next_version, hidden.command_id) == ("command_not_found", 2, None)


async def test_lists_page_and_search_beyond_the_newest_commands(play):
    for number in range(13):
        await play.propose(article_id=f"a-{number}", title=f"Grüner Tee {number:02}")
    for arguments in ({}, {"unfinished": True}):
        first = await query(play, **arguments)
        rest = await query(play, cursor=first.cursor, **arguments)
        assert (len({line.article for line in first.commands + rest.commands}), rest.cursor) == (13, None)
    await play.propose(article_id="a-0", site="shop", slug="green")
    assert [line.site for line in (await query(play, search="00 GRÜNER")).commands] == ["blog"]
    assert [line.site for line in (await query(play, search="https://example.org/green/?a=b")).commands] == ["shop"]
    assert {line.site for line in (await query(play, article_id="a-0")).commands} == {"blog", "shop"}
    assert (await query(play, article_id="a-0", site="shop")).next_version == 2
