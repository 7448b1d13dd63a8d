"""Pictures from every source on a real WordPress, proposed through MCP and judged by the public page."""

import asyncio
import re
import time

import httpx

from tests.adapters.raw_server import answering, reply, serving
from tests.stage.starter import launching
from tests.support.pictures import data_url, png
from tests.support.wordpress.faults import LOST_AFTER, SLEEP_S, UPLOAD
from tests.system.e2e.http_world import listening
from tests.system.e2e.real import fresh_name, page, real_home, wait_until_taken, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import fault_proxy_before

WIDE = (2688, 252)
"""Wide enough for WordPress to replace the file with a scaled one."""
WIDTHS_SHOWN = """
const images = [...document.querySelector(".article iframe").contentDocument.images];
Promise.allSettled(images.map((image) => image.decode())).then(() => arguments[0](images.map((i) => i.naturalWidth)));
"""


def uploaded_by_a_person(site, name, content):
    headers = {
        "Authorization": site.users["administrator"].authorization,
        "Content-Type": "image/png",
        "Content-Disposition": f'attachment; filename="{name}.png"'.encode(),
    }
    url = f"{site.url}/wp-json/wp/v2/media?alt_text=From+the+library"
    return httpx.post(url, content=content, headers=headers, timeout=60, trust_env=False).raise_for_status().json()


def allow(home, origin):
    config = home.path / "remit.toml"
    config.write_text(config.read_text().replace("[site.blog]\n", f'[site.blog]\nimage_hosts = ["{origin}"]\n'))


async def settled(writer, **arguments):
    return await writer.settled(answer(await writer.call("propose_publish", **arguments))["command_id"])


async def approved(home, writer, status):
    assert status["state"] == "AWAITING_APPROVAL", status
    assert home.approve(status["command_id"]).code == 0
    done = await writer.settled(status["command_id"])
    assert (done["state"], done["page_verified"]) == ("SUCCESS", True), done
    return re.findall(r"<img[^>]+wp-image-[^>]+>", page(done["url"])[1])


def upload_in_console(window, url, home, file):
    window.open(f"{url}/pictures")
    window.write("#key", str(home.operator_key))
    window.click("button.main")
    window.write("#picture", str(file))
    window.click("#upload button")
    return window.text(".gallery code")


async def test_pictures_from_every_source_are_shown_published_and_reused(wordpress, smtp, chromium, tmp_path):
    home, name = real_home(tmp_path, wordpress, smtp), fresh_name()
    item, file = uploaded_by_a_person(wordpress, f"자두-{name}", png(1, *WIDE)), tmp_path / "Raised Beds.PNG"
    file.write_bytes(png(2, *WIDE))
    home.issue("--uses", "5")
    before = len(wordpress.images())
    async with serving(answering(reply(200, png(3, 30)))) as host:
        allow(home, host.url)
        with listening([*launching(), "console", "--home", str(home.path)]) as console:
            url = console.url.replace("127.0.0.1", "remit.localhost")
            stored = await asyncio.to_thread(upload_in_console, chromium, url, home, file)
            content = (
                f"![Raised beds]({stored})\n\n![](media:{item['id']})\n\n![Fetched]({host.url}/a)\n\n"
                f"![Sent]({data_url(png(4, 40))})\n\n![Original]({item['source_url'].replace('-scaled', '')})\n\n"
                f"[Home](/) and [nothing](/no-{name}/)"
            )
            article = {"site": "blog", "article_id": name, "title": name, "featured_image": data_url(png(5, 50))}
            async with agent(home) as writer:
                first = await settled(writer, **article, version=1, content=content, featured_image_alt="A cover")
                (warning,) = first["warnings"]
                assert (f'"/no-{name}/"' in warning, '"/"' in warning) == (True, False)
                chromium.open(f"{url}/approvals/{first['command_id']}")
                assert chromium.wait_for(WIDTHS_SHOWN) == [50, WIDE[0], 1024, 30, 40, 1024]
                chromium.open(f"{url}/pictures")
                images = await approved(home, writer, first)
                assert ["srcset=" in tag and 'width="1024"' in tag for tag in images] == [1, 1, 0, 0, 1]
                assert ("/raised-beds-" in images[0], 'alt="From the library"' in images[1]) == (True, True)
                uploads = wordpress.images()[before:]
                assert [image.alt for image in uploads] == ["A cover", "Raised beds", "Fetched", "Sent"]
                second = await settled(writer, **article, version=2, content=f"{content} More.")
                assert (await approved(home, writer, second), wordpress.images()[before:]) == (images, uploads)
                missing = f"![x]({wordpress.url}/wp-content/uploads/none.jpg)"
                failed = await settled(writer, **article, version=3, content=missing)
                assert (failed["next_action"], "none.jpg" in failed["problems"][0]) == ("fix_input", True)
        assert not any(b"authorization" in request.lower() for request in host.requests)


async def test_an_edit_adds_and_replaces_pictures_in_a_post_that_a_person_wrote(wordpress, smtp, tmp_path):
    home, name = real_home(tmp_path, wordpress, smtp), fresh_name()
    old, new = (uploaded_by_a_person(wordpress, name, png(seed)) for seed in (1, 2))
    untouched = f"<!-- wp:html --><img src='{data_url(png(6))}'><img src='/wp-content/gone.png'><!-- /wp:html -->"
    block = (
        '<!-- wp:image {{"id":{id}}} --><figure class="wp-block-image">'
        '<img src="{source_url}" alt="Jam" class="wp-image-{id}"></figure><!-- /wp:image -->'
    )
    fields = {"title": name, "status": "publish", "content": untouched + block.format(**old)}
    post = wordpress.rest("POST", "/wp/v2/posts", fields).body
    home.issue()
    async with agent(home) as writer:
        read = answer(await writer.call("query_command_status", post=post["link"]))
        changes = {
            "featured_image": old["id"],
            "replacements": [{"old": old["source_url"], "new": new["source_url"]}],
            "append": f"![Jars]({data_url(png(7))})",
        }
        images = await approved(home, writer, await settled(writer, **read["edit"]["arguments"], **changes))
    live = wordpress.rest("GET", f"/wp/v2/posts/{post['id']}?context=edit").body
    assert live["content"]["raw"].startswith(untouched + block.format(**new))
    assert (live["featured_media"], "/jars-" in images[1]) == (old["id"], True)


async def test_a_kill_and_a_lost_response_leave_one_copy_of_each_picture(wordpress, smtp, tmp_path):
    name, before = fresh_name(), len(wordpress.images())
    with fault_proxy_before(wordpress.url) as proxy:
        home = real_home(tmp_path, wordpress, smtp, {"blog": proxy.url})
        home.issue()
        async with serving(answering(reply(200, png(8)))) as host:
            allow(home, host.url)
            async with agent(home, "--no-worker") as writer:
                wordpress.arm_next_write(after_s=SLEEP_S)
                content = f"![Sent {name}]({data_url(png(9))})"
                status = await writer.propose(title=name, content=content, featured_image=host.url, wait_seconds=0)
                with working(home) as worker:
                    await asyncio.to_thread(wait_until_taken, wordpress)
                    proxy.arm(LOST_AFTER["dropped-after"](UPLOAD))
                    worker.restart()
                    assert (await writer.settled(status["command_id"]))["state"] == "AWAITING_APPROVAL"
    assert [image.alt for image in wordpress.images()[before:]] == [name, f"Sent {name}"]
    assert len(list((wordpress.directory / "site/wp-content/uploads").rglob(f"*{name}*"))) == 2
    assert len(host.requests) == 1


async def test_an_uploads_folder_that_cannot_be_created_is_named_as_the_cause(wordpress, smtp, tmp_path):
    home = real_home(tmp_path, wordpress, smtp)
    home.issue()
    month = wordpress.directory / "site/wp-content/uploads" / time.strftime("%Y/%m", time.gmtime())
    uploaded_by_a_person(wordpress, fresh_name(), png(1))  # creates the folder, with the site as its owner
    moved = month.rename(month.with_name("moved"))
    month.touch()
    try:
        async with agent(home, "--no-worker") as writer:
            with working(home):
                article = {"article_id": fresh_name(), "version": 1, "site": "blog", "title": fresh_name()}
                status = await settled(writer, **article, content=f"![Jam]({data_url(png(2))})")
    finally:
        month.unlink()
        moved.rename(month)
    assert (status["state"], status["error_code"]) == ("FAILED", "upload_not_stored"), status
    assert ("uploads folder" in status["say_to_user"], "Unable to create directory" in str(status)) == (True, True)
