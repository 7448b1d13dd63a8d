"""The advice in a result names the value at fault, and following it works on the next call."""

import json
from dataclasses import replace

import pytest

from execution.text.timestamps import format_timestamp
from server.gateway.arguments import ProposePublish, parse_arguments
from server.gateway.request import publish_proposal
from tests.support.access.tokens import limited
from tests.system.evals.play import Play
from tests.system.integration.world import world_at

ARTICLE = {"article_id": "tea", "version": 1, "site": "blog", "title": "Tea", "content": "Hot.", "wait_seconds": 0}


@pytest.fixture
async def play(tmp_path):
    async with world_at(tmp_path) as world:
        yield Play(world, "advice")


async def settled(play, accepted, caller=None):
    await play.world.settle(accepted.command_id)
    return await play.call("query_command_status", {"command_id": accepted.command_id}, caller)


async def test_a_failed_command_names_the_category_and_a_version_that_works(play):
    caller = limited(play, 2)
    failed = await settled(play, await play.propose(caller, categories=["Espresso"]), caller)
    assert (failed.next_action, failed.next_version, "token" in failed.fix) == ("fix_input", 2, False)
    assert "Espresso" in failed.say_to_user
    assert (await play.propose(caller)).next_version == 2
    assert (await settled(play, await play.propose(caller, version=2))).state == "AWAITING_APPROVAL"
    assert (await settled(play, failed)).next_version == 3


async def test_the_advice_says_when_a_correction_needs_a_new_token(play):
    caller = limited(play, 1)
    stopped = await settled(play, await play.propose(caller, content="![Cup](cup.png)"), caller)
    assert "remit token issue" in stopped.fix
    for change in ({"version": 2}, {"article_id": "other"}):
        refused = await play.propose(caller, **change)
        assert (refused.code, refused.retryable) == ("token_exhausted", False)


async def test_a_revision_takes_the_open_slot_but_revisions_cannot_pile_up(play):
    caller = limited(play, 9)
    await settled(play, await play.propose(caller))
    assert (await play.propose(caller, article_id="other")).code == "too_many_open_commands"
    assert (await play.propose(caller, version=2)).next_action == "wait"
    assert (await play.propose(caller, version=3)).code == "too_many_open_commands"


async def test_only_names_that_the_token_allows_are_listed(play):
    caller = limited(play, 1)
    assert (await play.propose(caller, site="news")).fix.endswith("`site`: blog.")
    fix = (await play.propose(caller, notify=["staff"])).fix
    assert ("staff" in fix, "team" in fix) == (True, True)
    allowed = (await play.call("query_command_status", {"detail": "detailed"}, caller)).allowed
    assert (allowed["site"], "team" in allowed["notify"]) == (["blog"], True)


async def test_schedule_beyond_the_grant_is_refused_with_the_latest_allowed_time(play):
    until_ms = play.world.clock.now_ms() + 3_600_000
    caller = play.caller(until_s=until_ms // 1000)
    fix = (await play.propose(caller, publish_at=format_timestamp(until_ms + 60_000))).fix
    assert (format_timestamp(until_ms) in fix, "--effects" in fix) == (True, True)
    assert (await play.propose(caller, publish_at=format_timestamp(until_ms - 60_000))).state == "QUEUED"


async def test_preview_and_status_carry_the_same_warnings(play):
    article = {"content": 'Text.\n\n<iframe src="https://a.example/"></iframe>', "tags": ["tea"]}
    preview = await play.propose(preview=True, **article)
    assert ("iframe" in preview.notes[0], "tags" in preview.say_to_user) == (True, True)
    assert (await play.propose(**article)).warnings == preview.notes
    assert (await play.propose(preview=True, **article)).notes == preview.notes


async def test_a_command_stored_with_an_empty_string_still_deduplicates(play):
    gateway, asked = play.tools.gateway, publish_proposal(parse_arguments(ProposePublish, ARTICLE))
    released = replace(asked, arguments={**asked.arguments, "excerpt": ""}, correlation_id="request")
    stored = await gateway.accept(await gateway.authorize(released, play.caller()))
    again = await play.call("propose_publish", ARTICLE | {"excerpt": ""})
    assert (again.command_id, again.deduplicated) == (stored.command_id, True)
    assert (await play.call("propose_publish", ARTICLE | {"excerpt": "New"})).code == "idempotency_conflict"


async def test_a_token_escaped_inside_a_json_string_is_refused(play):
    escaped = json.dumps([play.token()]).replace("e", "\\u0065")
    assert (await play.propose(sources=escaped)).code == "credential_in_arguments"


async def test_a_take_over_is_not_suggested_for_another_articles_post(play):
    await play.published(slug="tea")
    failed = await settled(play, await play.propose(**ARTICLE))
    assert (failed.next_action, '"tea"' in failed.problems[0], "take_over" in failed.problems[0]) == (
        "fix_input",
        True,
        False,
    )
    corrected = await play.propose(**ARTICLE | {"slug": "more-tea", "version": failed.next_version})
    assert (await settled(play, corrected)).state == "AWAITING_APPROVAL"
