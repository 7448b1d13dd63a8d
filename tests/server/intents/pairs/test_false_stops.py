"""A guard lets pass what is no edit, or what its call cannot lose, and its page says so."""

import itertools
import json

import pytest

from server.intents.pairs.key_order import with_sorted_keys
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.one_resource import PAIR, PATH, Zone, edit, page_of, wrap_zone

RAW = PAIR | {"raw": True}
FIRST = {"id": "c1", "body": "First"}
THEIRS = {"id": "c2", "body": "Theirs"}
STORY = {"id": 1, "title": "Login fails", "comments": [FIRST], "comment_count": 1}
COMMENTED = STORY | {"comments": [FIRST, THEIRS], "comment_count": 2}


def serve_texts(api, texts):
    """The read returns the next text each time, and then starts again."""
    cycle = itertools.cycle(texts)
    api.routes["GET /zones/1"] = lambda _: (200, next(cycle))


def collections(size):
    """Return a collection as a server in Python prints it, with its metadata in each order."""
    metadata = [("size", size), ("tag", "it's {a, b}"), ("new", True)]
    start = "Found: {'name': 'docs', 'embeddings': array([[0.1, ...,\n  0.2]], shape=(2, 384)), 'metadatas': "
    return [f"{start}{[dict(each), None]}}}" for each in itertools.permutations(metadata)]


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{"raw": True}, {"part": True}, {"action": "delete"}])
async def test_a_printed_dictionary_is_compared_by_value(desk, api, keys):
    Zone(api, {})
    await wrap_zone(desk, api, pair=PAIR | keys)
    async with serving(desk) as agent:
        for size, state in ((2, "FAILED"), (1, "SUCCESS")):
            serve_texts(api, collections(1)[:1])  # the page's two reads happen to be equal
            waiting = await agent.propose(*edit(new_size=size))
            serve_texts(api, collections(size)[1:])
            page, _ = await page_of(desk, waiting)
            ended = await approved(agent, waiting)
            assert (ended["state"], "order of keys" in page) == (state, True), (ended, page)
    assert (len(api.sent("PATCH /zones/1")), "had changed" in ended["say_to_user"]) == (1, False)


@pytest.mark.slow
async def test_a_dictionary_inside_a_text_is_reordered_only_if_the_read_does_that(desk, api):
    texts = [f"# Settings\nlimits = {each}\nDone" for each in ({"a": 1, "b": 2}, {"b": 2, "a": 1})]
    Zone(api, {})
    await wrap_zone(desk, api, pair=RAW)
    async with serving(desk) as agent:
        serve_texts(api, texts[:1])
        waiting = await agent.propose(*edit(line=1))
        serve_texts(api, texts[1:])
        assert (await approved(agent, waiting))["state"] == "FAILED"

        serve_texts(api, texts)
        waiting = await agent.propose(*edit(line=2))
        serve_texts(api, texts[1:])
        assert (await approved(agent, waiting))["state"] == "SUCCESS"


@pytest.mark.slow
async def test_a_read_that_differs_in_another_way_stays_guarded_and_says_how_to_go_on(desk, api):
    Zone(api, {})
    serve_texts(api, [" ".join(each) for each in itertools.permutations(["red", "green", "blue", "black"])])
    await wrap_zone(desk, api, pair=RAW)
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(color="white"))
        page, _ = await page_of(desk, waiting)
        ended = await approved(agent, waiting)
    advice = "remit wrap dns --pair 'edit=READ'"
    assert (ended["state"], advice in json.dumps(ended), advice in page) == ("FAILED", True, True), (ended, page)


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("{'a': {'x': 1, 'y': {2, 3}}, 'b': (1,)}", "{'b': (1,), 'a': {'y': {3, 2}, 'x': 1}}", True),
        ("It's {'a': <Kind.x: 'x'>,\n 'b': 2}", "It's {'b': 2,\n 'a': <Kind.x: 'x'>}", True),
        ("{'a': 1, 'b': 2}", "{'a': 2, 'b': 1}", False),
        ("{'a': [1, 2]}", "{'a': [2, 1]}", False),
        ("{'a': 1, 'a': 2}", "{'a': 2, 'a': 1}", False),
        ("""{'a': "{'x': 1, 'y': 2}"}""", """{'a': "{'y': 2, 'x': 1}"}""", False),
        ("{'a': {first, second}}", "{'a': {second, first}}", False),
        ("{'a': 1, 'b': 2]", "{'b': 2, 'a': 1]", False),
    ],
)
def test_only_the_order_of_keys_is_left_out(one, other, is_same):
    assert (with_sorted_keys(one) == with_sorted_keys(other)) is is_same


@pytest.mark.parametrize(
    "text",
    ["{'a': " * 100_000 + "}" * 100_000, "{'" * 300_000, "{'a': '" + "\\'" * 300_000, "{'b': 1, 'a': 2} " * 200_000],
    ids=["deep", "open", "escaped", "long"],
)
def test_a_text_beyond_the_limits_is_left_as_it_is(text):
    assert with_sorted_keys(text) == text


async def wrap_comment(desk, api, name, pair):
    await wrap_zone(desk, api, "POST", pair=pair)
    file = desk.home / "intents/dns.toml"
    file.write_text(
        file.read_text().replace("[tools.edit]", f"[tools.{name}]").replace("tools.edit.", f"tools.{name}.")
    )
    api.routes["POST /zones/1"] = 201, {}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "keys"), [("comment_on_zone", {"raw": True}), ("add_comment", {"part": True})])
async def test_only_a_new_comment_does_not_stop_a_comment(desk, api, name, keys):
    zone = Zone(api, STORY)
    await wrap_comment(desk, api, name, PAIR | keys)
    changes = [
        (COMMENTED, "SUCCESS"),
        (COMMENTED | {"comments": [THEIRS, FIRST]}, "SUCCESS"),
        (COMMENTED | {"title": "Slow"}, "FAILED"),
        (COMMENTED | {"comments": [FIRST | {"body": "Edited"}, THEIRS]}, "FAILED"),
        (STORY | {"comments": [THEIRS]}, "FAILED"),
        (COMMENTED | {"comments": [FIRST, THEIRS | {"body": "Mine 5"}]}, "FAILED"),
    ]
    async with serving(desk) as agent:
        for number, (left, state) in enumerate(changes):
            zone.stored = STORY
            waiting = await agent.propose(f"dns_{name}", {"id": 1, "body": {"text": f"Mine {number}"}})
            zone.stored = left
            ended = await approved(agent, waiting)
            assert ended["state"] == state, (left, ended)
    assert len(api.sent("POST /zones/1")) == 2


@pytest.mark.slow
async def test_the_page_of_a_comment_says_so_and_stays_current(desk, api):
    zone = Zone(api, STORY)
    await wrap_comment(desk, api, "add_comment", RAW)
    calls = [{"tool": "propose_dns_add_comment", "arguments": {"id": 1, "body": {"text": each}}} for each in "AB"]
    async with serving(desk) as agent:
        waiting = await agent.settled(await agent.send("propose_plan", {"title": "Comment", "calls": calls}))
        zone.stored = COMMENTED
        page, _ = await page_of(desk, waiting)
        ended = await approved(agent, waiting)
    assert ("only adds to `comment" in page, ended["state"]) == (True, "SUCCESS"), (page, ended)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "sent", "keys"),
    [
        ("set_comment", {"text": "Mine"}, {}),
        ("comment_clear", {"text": "Mine"}, {}),
        ("add_comments", {"texts": ["Mine"]}, {}),
        ("add_comment", {"text": "Mine", "position": 1}, {}),
        ("update_zone", {"text": "Mine"}, {}),
        ("add_link", {"text": "Mine"}, {}),
        ("add_comment", {"text": "Mine"}, {"undo": [{"request": f"PUT {PATH}", "json": "${before}"}]}),
    ],
)
async def test_a_new_comment_stops_a_call_that_may_lose_it(desk, api, name, sent, keys):
    field = "updates" if name == "update_zone" else "comments"
    zone = Zone(api, {"id": 1, field: [FIRST]})
    await wrap_comment(desk, api, name, RAW | keys)
    async with serving(desk) as agent:
        waiting = await agent.propose(f"dns_{name}", {"id": 1, "body": sent})
        zone.stored = {"id": 1, field: [FIRST, THEIRS]}
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"
