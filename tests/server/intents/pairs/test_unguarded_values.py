"""A page names the values that it shows and does not guard."""

import pytest

from server.intents.pairs.planned import EarlierCalls
from server.intents.pairs.state import ObjectState
from server.intents.pairs.terms import Terms
from server.intents.pairs.wording import notes
from server.machine import SystemClock
from tests.server.console.visitor import text
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.one_resource import PAIR, Zone, page_of, wrap_zone
from tests.support.wrapping.paired_calls import call_with

MARK = "shown but not guarded"


def marked(item, values=None, **keys):
    state = ObjectState(call_with(values or {}, **keys), item)
    state = state.under(Terms(accepted_at_ms=SystemClock().now_ms(), is_whole=state.needs_whole_guard))
    return " ".join(note for note in notes(state, EarlierCalls(state.before)) if MARK in note)


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{"action": "delete"}, {"raw": True}])
async def test_a_count_that_does_not_stop_a_deletion_is_marked(desk, api, keys):
    zone = Zone(api, {"name": "news", "usage_count": 2})
    await wrap_zone(desk, api, "DELETE", pair=PAIR | keys)
    async with serving(desk) as agent:
        waiting = await agent.propose("dns_edit", {"id": 1})
        terminal, _ = await page_of(desk, waiting)
        async with operating(desk) as operator:
            console = text(await operator.proposal(waiting))
        zone.stored["usage_count"] = 3
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    for page in (terminal, console):
        assert "usage_count" in page.partition(MARK)[2][:60], page


@pytest.mark.parametrize(
    ("item", "keys", "named"),
    [
        ({"id": 2, "stats": {"views": 0, "size": 5}}, {"action": "delete"}, "`stats.views`"),
        ({"id": 2, "updated_at": "2020-01-01"}, {"part": True}, "`updated_at`"),
        ({"id": 2, "mood": "calm"}, {"action": "delete", "ignore": ["mood"]}, "`mood`"),
        ([{"name": "a", "usage_count": 2}], {"raw": True}, "`[].usage_count`"),
        ({"data": {"tags": [{"name": "b", "hits": 1}, {"name": "a"}]}}, {"raw": True}, "`data.tags[].hits`"),
        ("Draft\nEdited 3 minutes ago", {"raw": True}, "relative times"),
        ("Draft\nMood: 12345", {"raw": True, "ignore": ["Mood"]}, "`Mood`"),
    ],
)
def test_each_kind_of_unguarded_value_is_named(item, keys, named):
    assert marked(item, **keys).endswith(f": {named}.")


@pytest.mark.parametrize(
    ("item", "values", "keys"),
    [
        ({"id": 2, "title": "Old", "usage_count": 2}, {"title": "New"}, {}),
        ({"id": 2, "title": "Old", "usage_count": 2}, {"title": "New", "other": "text"}, {}),
        ({"id": 2, "comment_count": 2, "tags": ["b", "a"], "a.b": {"c": 1}, "gone": None}, {}, {"action": "delete"}),
        ({"id": 2, "owner": {"id": 7, "name": "Ann", "followers": 3}}, {}, {"action": "delete"}),
        ({"data": {"retry_count": 2}}, {"retry_count": 3}, {"raw": True}),
        ({"id": 2, "usage_count": 2}, {}, {"action": "delete", "guard": {"uses": "usage_count"}}),
        ("Draft\nSize: 12345", {}, {"raw": True}),
    ],
)
def test_a_value_that_is_guarded_or_not_shown_is_not_named(item, values, keys):
    assert marked(item, values, **keys) == ""
