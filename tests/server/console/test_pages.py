"""The console's search, timeline, diffs, system health and links."""

import html
import re
from dataclasses import replace

import pytest

from capabilities import base64url
from capabilities.keys import LOGIN_DOMAIN
from execution.settings import EngineSettings
from execution.views.search import SearchCriteria, search
from remit import orders
from remit.orders.memory import MemoryShop
from remit.testing import Harness
from server.console.sign_in.login_link import LINK_S, link_id
from server.console.timeline import TimelineGroup, timeline_of
from server.simulation.sandbox.faults import FaultKind
from tests.server.console.visitor import ADDRESS, Visitor, text
from tests.support.intents.built_in import ORDER, applied, opening
from tests.system.integration.world import PROPOSER, proposal, world_at


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, settings=EngineSettings()) as made:
        yield made


def listed(page):
    return re.findall(r'class="need" href="/commands/(\w+)"', page.text)


async def test_command_list_can_be_searched_and_filtered(world, olivia):
    first = await world.until_approval(proposal(article="roast", title="Über 100% Arabica"))
    second = await world.accepted(proposal(article="tea", title="緑茶の淹れ方"), replace(PROPOSER, principal="agent:x"))
    expected = {
        "q=arabica+über": [first],
        "q=%25": [first],
        "q=淹れ": [second],
        "q=TEA": [second],
        f"q={first}": [first],
        "q=markdown": [],
        "q=%00": [],
        "agent=x": [second],
        "article=roast": [first],
        "state=AWAITING_APPROVAL": [first],
        "state=AWAITING_APPROVAL&q=tea": [],
        "state=open&after=nonsense": [second, first],
    }
    assert {query: listed(await olivia.get(f"/commands?{query}")) for query in expected} == expected


@pytest.mark.parametrize("limit", ["server.console.pages.LISTED_MAX", "execution.views.search.SCANNED_MAX"])
async def test_paging_lists_each_match_once_with_the_exact_one_first(world, olivia, monkeypatch, limit):
    monkeypatch.setattr(limit, 2)
    monkeypatch.setattr("execution.store.objects.search.BATCH_MIN", 1)
    oldest, *others = [await world.accepted(proposal(article=f"tea{'s' * count}")) for count in range(6)]
    pages = [await olivia.get("/commands?q=tea")]
    while older := re.search(r'rel="next" href="(.*?)"', pages[-1].text):
        pages.append(await olivia.get(html.unescape(older[1])))
    assert len(pages) > 2
    assert [each for page in pages for each in listed(page)] == [oldest, *reversed(others)]


async def test_an_update_shows_its_changed_words_and_objects_of_every_kind_are_listed_once(world, olivia):
    await world.published(proposal(content="Use fresh water."))
    update = await world.until_approval(proposal(version=2, content="Use cold water.", title="How to brew tea"))
    page = (await olivia.get(f"/approvals/{update}")).text
    assert re.findall("<del>(.*?)</del><ins>(.*?)</ins>", page) == [("coffee", "tea"), ("fresh", "cold")]
    applied(world)
    service = await world.accepted(opening())
    assert listed(await olivia.get("/objects")) == [service, update]


async def test_an_outage_is_shown_until_it_ends(world, office, olivia):
    assert "wordpress/blog no recent writes" in text(await olivia.get("/systems"))
    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm("GET /wp-json", FaultKind.STATUS_BEFORE, left=0, headers={"Retry-After": "100"})
    await world.turn(command_id)
    assert "wordpress/blog is unavailable" in text(await olivia.get("/"))
    assert "1 step waiting" in text(await olivia.get("/systems"))
    assert re.search("approved, publication pending .* Waiting for wordpress/blog", text(await olivia.get("/objects")))
    assert "approved, waiting for wordpress/blog" in (await office.asks("ls", "--articles", as_json=False)).stdout
    world.sandbox.faults.clear()
    world.clock.move_on(200)
    assert (await world.settle(command_id)).live
    systems = text(await olivia.get("/systems"))
    assert '"How to brew coffee" , Publish WordPress post, done healthy' in systems
    stale_link = await olivia.get(f"/approvals/{command_id}")
    assert "for approval Approved by olivia" in text(await olivia.get(stale_link.headers["location"]))


async def test_an_order_keeps_its_key_and_shows_nested_sagas_and_compensations():
    shop = MemoryShop({"mug": 3})
    shop.refuse["captures"] = "card_declined"
    async with Harness(orders.build(lambda _: shop, max_run_s=1, lag_s=0), orders.Settings()) as harness:
        saga = await harness.saga((await harness.run(**ORDER | {"order_id": "Ord#7A"})).command_id)
        found, _ = await harness.store.read(
            lambda conn: search(conn, SearchCriteria(tenant=saga.root.tenant, text="#7a"), 5)
        )
        view = await harness.status(saga.root.command_id)
    assert (found, view.object_label) == ([saga.root.command_id], "Ord#7A")
    timeline = timeline_of(saga, ())
    (shipping,) = [each for each in timeline.steps if isinstance(each, TimelineGroup)]
    assert tuple(entry.row.command_type for entry in shipping.entries) == shipping.nested.steps
    assert {entry.undoes for entry in timeline.compensations} > set(shipping.nested.steps)


async def test_a_login_link_needs_an_operator_and_expires(world, olivia):
    stranger, link = Visitor(olivia.app), link_id("pad")
    signed = olivia.signature(base64url.encode(LOGIN_DOMAIN + link.encode()))
    assert (await stranger.post("/login/links", {"pad": "other", **signed})).status_code == 403
    assert (await stranger.post("/login", {"challenge": link, **signed})).status_code == 403
    assert (await stranger.post("/login/links", {"pad": "pad", **signed})).status_code == 200
    world.clock.move_on(LINK_S)
    assert (await stranger.post("/login/pad", {"link": link})).json()["error"] == "link_expired"


async def test_the_redirect_to_the_console_name_keeps_the_query(olivia):
    moved = await olivia.get("/commands?q=a%26b", Host="127.0.0.1:8767")
    assert moved.headers["location"] == f"{ADDRESS}/commands?q=a%26b"
