"""A file has one recipient, expires, and is erased with a command or a read that has used it."""

import asyncio
import hashlib
import json
from functools import partial
from urllib.parse import urlencode

import httpx
import pytest

from execution.admission.uploads import expire_uploads
from execution.store.commands import artifacts, given_files
from server.console.app import console_app
from server.endpoints.mcp_http import build_mcp_app
from server.endpoints.monitoring.health import HealthEndpoints
from tests.adapters.database.wrapping import wrapped
from tests.server.console.visitor import ADDRESS, Visitor, forms
from tests.support.connectors import connected
from tests.support.database.files import as_prices, give, loading, price_list, price_update

PRICES = price_list(1) + "only-in-the-file,9\n"


@pytest.fixture
async def agent(lite, desk):
    lite.sql("CREATE TABLE product (sku text PRIMARY KEY, price numeric); INSERT INTO product VALUES ('000001', 1)")
    await wrapped(desk, lite)
    async with connected(desk) as agent:
        yield agent


@pytest.fixture
def at(agent, desk):
    return agent.installation


async def listed(agent):
    return [each["file"] for each in (await agent.read("shop_sql", sql="SHOW FILES"))["untrusted"]["files"]]


async def is_stored(at, ref):
    return await at.store.read(partial(artifacts.size_and_head, sha256=ref[-64:], length=1)) is not None


async def test_only_the_named_agent_can_use_a_file(agent, desk, lite, tmp_path):
    issued = await desk.asks("token", "issue", "--agent", "other", "--intent", "shop", "--out", str(tmp_path / "token"))
    assert issued.code == 0, issued.stdout
    for choice in ((), ("--to", "nobody")):
        assert (await desk.asks("give", str(desk.settings), *choice)).error == "usage"
    files = as_prices(await give(desk, PRICES, "--to", "other"))
    assert await listed(agent) == []
    assert "file_missing" in json.dumps(await agent.read("shop_sql", sql="SELECT * FROM f", files=files))
    assert (await agent.propose("shop_sql", loading(price_update(lite), 1, files)))["code"] == "file_missing"


async def test_a_file_expires_unless_a_command_waits_with_it(agent, at, desk, lite):
    used = await give(desk, PRICES)
    unused = await give(desk, price_list(2))
    waiting = await agent.propose("shop_sql", loading(price_update(lite), 1, as_prices(used)))
    later_ms = at.clock.now_ms() + given_files.KEPT_MS
    assert await at.store.read(partial(given_files.current, tenant=at.tenant, now_ms=later_ms)) == []
    may_propose = partial(given_files.may_propose_with, tenant=at.tenant, principal="agent:writer", sha256=unused[-64:])
    assert await at.store.read(partial(may_propose, now_ms=at.clock.now_ms()))
    assert not await at.store.read(partial(may_propose, now_ms=later_ms))
    await expire_uploads(at.store, later_ms)
    assert not await is_stored(at, unused)
    assert (await agent.approve(waiting))["state"] == "SUCCESS"
    await expire_uploads(at.store, later_ms)
    assert not await is_stored(at, used)


async def test_erasing_a_command_erases_its_file_once_no_other_needs_it(agent, at, desk, lite):
    ref = await give(desk, PRICES, name="ann-smith.csv")
    done = await agent.run("shop_sql", loading(price_update(lite), 1, as_prices(ref)))
    waiting = await agent.propose(
        "shop_sql", loading("DELETE FROM product WHERE sku IN (SELECT sku FROM f)", 1, as_prices(ref))
    )
    assert (await desk.asks("artifact", "erase", done["command_id"], "--yes")).error == "artifact_in_use"
    await agent.approve(waiting)
    assert done["command_id"] in (await desk.asks("artifact", "search", "only-in-the-file")).document["commands"]
    assert (await desk.asks("artifact", "erase", done["command_id"], "--yes")).code == 0
    assert not await is_stored(at, ref)
    assert await at.store.read(partial(given_files.expired, now_ms=2**62)) == []


async def test_erasing_a_read_erases_its_file(agent, at, desk):
    ref = await give(desk, PRICES)
    await give(desk, price_list(2), name="other.csv")
    read = await agent.read("shop_sql", sql="SELECT count(*) FROM f", files=as_prices(ref))
    assert (await desk.asks("reads", "--search", read["command_id"], "--erase", "--yes")).code == 0
    assert not await is_stored(at, ref)
    assert await listed(agent) == ["other.csv"]


async def test_a_file_past_the_limit_is_not_stored(agent, desk, tmp_path):
    with (path := tmp_path / "large.csv").open("wb") as file:
        file.truncate(given_files.BYTES_MAX + 1)
    assert (await desk.asks("give", str(path))).error == "too_long"


async def test_an_agent_uploads_a_file_within_its_quota(agent, at, desk):
    health = HealthEndpoints(store=at.store, clock=at.clock, key_set=None, with_worker=False, stop=asyncio.Event())
    transport = httpx.ASGITransport(build_mcp_app(at.tools(), at.config, health, "test"))
    headers = {
        "Authorization": f"Bearer {(desk.home / 'tokens/writer').read_text().strip()}",
        "Content-Disposition": 'attachment; filename="night.csv"',
    }
    async with httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1:8765", headers=headers) as http:
        assert (await http.post("/uploads", content=PRICES)).status_code == 403
        desk.settings.write_text(f"{desk.settings.read_text()}\n[limits]\nupload_mib_per_day = 1\n")
        stored = (await http.post("/uploads", content=PRICES)).json()
        assert stored["reference"] == given_files.PREFIX + hashlib.sha256(PRICES.encode()).hexdigest()
        assert (await http.post("/uploads", content="x" * 1_000_000)).status_code == 429
        assert (await http.post("/uploads", content="x" * (given_files.BYTES_MAX + 1))).status_code == 413
    assert await listed(agent) == ["night.csv"]


async def test_the_console_gives_only_the_signed_file_and_shows_its_name_as_text(agent, at, desk):
    visitor = Visitor(console_app(at))
    await visitor.logs_in()
    assert 'href="/files"' in (await visitor.get("/passkeys")).text
    csrf = forms(await visitor.get("/files"))[-1].fields["csrf"]

    async def upload(content, to="agent:writer", path="/files/content"):
        query = urlencode({"name": "<b>x.csv", "sha256": hashlib.sha256(PRICES.encode()).hexdigest(), "to": to})
        asked = (await visitor.post(f"/files?{query}", {}, x_csrf=csrf)).json()
        if "error" in asked:
            return asked["error"]
        headers = {"x_csrf": csrf, "x_signature": visitor.signature(asked["sign"])["signature"]}
        own = {"Sec-Fetch-Site": "same-origin", "Origin": ADDRESS}
        return (await visitor._sent("POST", f"{path}?{query}", own, headers, content=content)).json().get("error")

    assert await upload(PRICES, to="agent:other") == "usage"
    assert await upload(PRICES + "x") == "hash_differs"
    assert await upload(PRICES, path="/uploads") == "unknown_act"
    assert await listed(agent) == []
    assert await upload(PRICES) is None
    assert await listed(agent) == ["<b>x.csv"]
    assert "<b>x" not in (await visitor.get("/files")).text
