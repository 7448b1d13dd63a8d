"""An agent uploads a picture with its token, and uses the reference in a proposal."""

import asyncio
import hashlib

import httpx
import pytest

from execution.admission.uploads import MIB, expire_uploads
from execution.store.commands import artifacts
from execution.store.commands.uploads import KEPT_MS
from server.console.app import console_app
from server.endpoints.mcp_http import build_mcp_app
from server.endpoints.monitoring.health import HealthEndpoints
from tests.server.console.visitor import Visitor
from tests.support.pictures import data_url, png, png_of_size
from tests.support.ports import free_port
from tests.system.editorial.steps import applied, new_article, problem_of


def grant(room, limits="upload_mib_per_day = 30"):
    room.desk.settings.write_text(f"{room.desk.settings.read_text()}\n[limits]\n{limits}\n")


async def upload(room, content, **headers):
    at = room.at
    health = HealthEndpoints(store=at.store, clock=at.clock, key_set=None, with_worker=False, stop=asyncio.Event())
    transport = httpx.ASGITransport(build_mcp_app(room.tools, at.config, health, "test"))
    headers = {"Authorization": f"Bearer {room.token_file.read_text().strip()}"} | headers
    async with httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1:8765") as http:
        return await http.post("/uploads", content=content, headers=headers)


async def reference_of(room, content):
    response = await upload(room, content)
    assert response.status_code == 201, response.text
    return response.json()["reference"]


async def refusal_of(room, content, **headers):
    response = await upload(room, content, **headers)
    return response.status_code, response.json()["error"]["data"]["code"]


async def is_stored(room, content):
    sha256 = hashlib.sha256(content).hexdigest()
    return await room.at.store.read(lambda conn: artifacts.size_and_head(conn, sha256, 1)) is not None


async def never_read():
    yield pytest.fail("the body was read")


@pytest.mark.services
async def test_the_approver_and_readers_get_the_uploaded_bytes(real_room):
    room = real_room
    grant(room)
    cover = png_of_size(1, 420_000)
    refused = await room.propose(**new_article(featured_image=data_url(cover)))
    assert (refused["code"], "/uploads" in refused["fix"], "image_hosts" in refused["fix"]) == (
        "limit_exceeded",
        True,
        True,
    )
    featured, inline = [await reference_of(room, each) for each in (cover, png(2))]
    proposed = await room.propose(**new_article(featured_image=featured, content=f"Look:\n\n![Beds]({inline})"))
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    assert (await visitor.get(f"/pictures/{proposed['command_id']}")).content == cover
    signed, done = await applied(room, proposed)
    assert hashlib.sha256(cover).hexdigest() in signed
    html = (await room.person.get(done["url"])).text
    newest = (await room.person.get("media?per_page=2&orderby=id")).json()
    files = [(await room.person.get(each["source_url"])).content for each in newest if each["source_url"] in html]
    assert files == [png(2), cover]


async def test_bad_uploads_are_refused_and_store_nothing(room):
    async def undeclared():
        for _ in range(26):
            yield bytes(MIB)

    assert await refusal_of(room, never_read()) == (403, "upload_not_granted")
    grant(room)
    assert await refusal_of(room, never_read(), Authorization="") == (401, "no_token")
    too_long = {"Content-Length": str(25 * MIB + 1)}
    assert await refusal_of(room, never_read(), **too_long) == (413, "payload_too_large")
    form = {"Content-Type": "multipart/form-data; boundary=x"}
    assert await refusal_of(room, never_read(), **form) == (415, "content_type_not_supported")
    assert await refusal_of(room, undeclared()) == (413, "payload_too_large")
    assert await refusal_of(room, b"<svg/>") == await refusal_of(room, b"") == (415, "not_an_image")
    assert await refusal_of(room, png(1)[:-9]) == (422, "damaged_image")
    await room.remit(f"access close {room.issued['decision_id']}")
    assert (await refusal_of(room, png(1)))[1] == "decision_closed"
    assert not await is_stored(room, png(1))


async def test_the_quotas_hold_for_simultaneous_uploads_and_count_a_repeat_once(room):
    grant(room, "upload_mib_per_day = 1\ncontent_mib_per_day = 1")
    files = [png_of_size(seed, 420_000) for seed in range(4)]
    responses = await asyncio.gather(*(upload(room, each) for each in files))
    statuses = [each.status_code for each in responses]
    assert sorted(statuses) == [201, 201, 429, 429]
    assert int(responses[statuses.index(429)].headers["Retry-After"]) > 80_000
    assert await reference_of(room, files[statuses.index(201)])
    await room.token("--site blog", agent="other")
    assert await refusal_of(room, never_read(), **{"Content-Length": "420000"}) == (429, "quota_content")
    assert room.sandbox.effects()["writes"] == {}


async def test_another_agent_cannot_use_an_upload(room):
    grant(room)
    reference = await reference_of(room, png(1))
    await room.token("--site blog", agent="other")
    for source in (reference, reference.replace("uploads", "sha256")):
        for use in ({"featured_image": source}, {"content": f"![Beds]({source})"}):
            assert (await room.propose(**new_article(**use)))["code"] == "payload_missing"
    assert await reference_of(room, png(1)) == reference
    assert (await room.propose(**new_article(featured_image=reference)))["state"] == "AWAITING_APPROVAL"


async def test_only_unused_uploads_expire_and_any_can_be_erased(room, tmp_path):
    grant(room)
    (tmp_path / "logo.png").write_bytes(png(3))
    await room.remit(f"artifact put {tmp_path}/logo.png")
    used, unused, erased, _ = [await reference_of(room, png(seed)) for seed in range(4)]
    article = new_article(featured_image=used)
    proposed = await room.propose(**article)
    await reference_of(room, png(0))
    await room.remit(f"artifact erase {erased} --yes")
    await expire_uploads(room.at.store, room.at.clock.now_ms())
    assert [await is_stored(room, png(seed)) for seed in range(4)] == [True, True, False, True]
    await expire_uploads(room.at.store, room.at.clock.now_ms() + KEPT_MS)
    assert [await is_stored(room, png(seed)) for seed in range(4)] == [True, False, False, True]
    assert (await room.propose(**new_article(featured_image=unused)))["code"] == "payload_missing"
    await applied(room, proposed)
    await room.publish(**article | {"version": 2, "content": "Boil them longer."})
    assert len(room.sandbox.effects()["media"]) == 1


async def test_the_refusal_of_a_picture_by_url_names_both_remedies(room):
    article = new_article(featured_image=f"http://127.0.0.1:{free_port()}/{'long-name-' * 20}.png")
    stopped = await room.propose(**article)
    assert "image_hosts" in stopped["say_to_user"], stopped
    assert "/uploads" in await problem_of(room, **article)
