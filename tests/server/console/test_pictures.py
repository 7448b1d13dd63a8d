"""Picture sources, reuse and console uploads, counted in the sandbox site."""

import hashlib
from functools import partial

import pytest

from execution.proposal import IntakeRefused
from execution.store.maintenance import archives
from execution.text.images import IMAGE_BYTES_MAX
from server.gateway.arguments import ProposePublish, parse_arguments
from server.gateway.errors import GatewayRefused
from server.gateway.request import publish_proposal
from tests.adapters.raw_server import answering, reply, serving
from tests.server.console.visitor import ADDRESS, forms, text
from tests.support.pictures import data_url, png
from tests.system.integration.world import proposal


def media(world):
    return world.sandbox.effects()["media"]


async def test_a_rejected_version_deletes_only_the_pictures_that_it_uploaded(world):
    cover, content = await world.stored(png(1)), f"![Beds]({data_url(png(2))})"
    await world.published(proposal(featured_image=cover, content=f"{content}\n\n![Cover]({cover})"))
    first = media(world)
    second = await world.until_approval(
        proposal(version=2, featured_image=cover, content=f"{content}\n\n![New]({data_url(png(3))})")
    )
    assert (len(first), len(media(world))) == (2, 3)
    await world.operations.reject(second, operator="operator:olivia", reason="no")
    view = await world.settle(second)
    assert (view.state, view.reviews, media(world)) == ("COMPENSATED", (), first)


async def test_a_library_item_is_shown_to_the_approver_and_survives_a_rejection(world, olivia):
    await world.published(proposal(featured_image=await world.stored(png(1))))
    (item,), path = media(world), f"/wp-content/uploads/{media(world)[0]['file']}"
    for number, source in enumerate((f"media:{item['id']}", path, world.sandbox.url + path)):
        command_id = await world.until_approval(proposal(article=f"a{number}", title="Tea", featured_image=source))
        assert (await olivia.get(f"/pictures/{command_id}")).content == png(1)
        archived = await world.store.read(partial(archives.read_saga, root_id=command_id))
        assert png(1) in [each.content for each in archived.contents]
        await world.operations.reject(command_id, operator="operator:olivia", reason="no")
        assert ((await world.settle(command_id)).state, media(world)) == ("COMPENSATED", [item])


async def test_a_host_that_is_not_allowed_is_never_contacted(world, olivia):
    async with serving(answering(reply(200, png(1)))) as host:
        view = await world.settle(await world.accepted(proposal(featured_image=f"{host.url}/a.png")))
        assert (view.next_action, "image_hosts" in view.problems[0]) == ("fix_input", True)
        command_id = await world.until_approval(proposal(version=2, content=f"![Beds]({host.url}/a.png)"))
        assert f'<a href="{host.url}/a.png"' in (await olivia.get(f"/approvals/{command_id}")).text
        assert (host.connects, media(world)) == (0, [])


async def test_an_unknown_id_is_named_before_anything_is_written(world):
    view = await world.settle(await world.accepted(proposal(content="![Beds](media:999)")))
    assert (view.state, "media:999" in view.problems[0], world.sandbox.effects()["writes"]) == ("FAILED", True, {})


async def test_a_file_path_and_a_truncated_file_are_refused_but_code_stays_text(world):
    with pytest.raises(IntakeRefused, match="invalid_argument"):
        await world.propose(proposal(featured_image="/home/me/beds.png"))
    with pytest.raises(IntakeRefused, match="not_an_image"):
        await world.propose(proposal(content=f"![Beds]({data_url(png(1)[:-9])})"))
    await world.published(proposal(content=f"`![Beds]({data_url(png(1))})`"))
    assert (data_url(png(1)) in world.reality().live[0]["content"], media(world)) == (True, [])


def test_a_featured_file_is_kept_out_of_the_journaled_arguments():
    def proposed(source):
        given = {"site": "blog", "article_id": "a", "version": 1, "title": "A", "content": "B"}
        return publish_proposal(parse_arguments(ProposePublish, {**given, "featured_image": source}))

    sent = proposed(data_url(png(1)))
    assert sent.files == {sent.arguments["featured_image"]: png(1)}
    assert proposed(12) == proposed(12.0) == proposed("12") == proposed("media:12")
    for source in ("data:image/svg+xml,<svg/>", "data:image/png;base64,ä", data_url(bytes(2**21)), True):
        with pytest.raises(GatewayRefused):
            proposed(source)


async def upload(visitor, content, *, signed_for=None, **changed):
    csrf = forms(await visitor.get("/pictures"))[-1].fields["csrf"]
    sha256 = hashlib.sha256(signed_for or content).hexdigest()
    message = (await visitor.post(f"/pictures?name=<My> Beds.png&sha256={sha256}", {}, x_csrf=csrf)).json()["sign"]
    headers = {"x_csrf": csrf, "x_signature": visitor.signature(message)["signature"], **changed}
    own = {"Sec-Fetch-Site": "same-origin", "Origin": ADDRESS}
    return (await visitor._sent("POST", "/uploads", own, headers, content=content)).json().get("error")


async def test_the_console_stores_only_a_complete_image_that_the_operator_signed_for(world, olivia):
    assert await upload(olivia, b"<svg/>") == "not_an_image"
    assert await upload(olivia, png(1)[:-9]) == "damaged_image"
    assert await upload(olivia, png(1) + bytes(IMAGE_BYTES_MAX)) == "payload_too_large"
    assert await upload(olivia, png(1), signed_for=png(2)) == "hash_differs"
    assert await upload(olivia, png(1), x_csrf="other") == "foreign_form"
    assert await upload(olivia, png(1), x_signature="A" * 86) == "bad_signature"
    assert "artifact://" not in text(await olivia.get("/pictures"))
    assert [await upload(olivia, png(1)) for _ in range(2)] == [None, None]
    name = f"pictures/my-beds-{hashlib.sha256(png(1)).hexdigest()[:8]}"
    assert (await olivia.get(f"/uploads/{name}")).content == png(1)
    await world.published(proposal(featured_image=f"artifact://{name}"))
    assert len(media(world)) == 1
