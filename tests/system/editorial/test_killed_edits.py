"""The worker is killed while an edit is on its way to the site, and again during the edit's undo."""

import contextlib

import httpx
import pytest

from tests.support.pictures import png
from tests.support.sampling import sampled
from tests.support.waiting import until
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name, real_home, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import Armed, Fault, fault_proxy_before

pytestmark = pytest.mark.services
COUNT_WRITES = """
$count = fn($post, $request, $is_new) => $is_new || add_post_meta($post->ID, 'written', 1);
add_action('rest_insert_post', $count, 9, 3);
add_action('rest_insert_attachment', $count, 9, 3);
"""


def new_post(wordpress, **fields):
    post = {"title": fresh_name(), "content": "Jam", "status": "publish"}
    return wordpress.rest("POST", "/wp/v2/posts", post | fields).body


class AcfField:
    def __init__(self, wordpress):
        self.wordpress = wordpress
        self.id = new_post(wordpress, acf={"subtitle": "Old"})["id"]
        self.name, self.route = str(self.id), f"/wp/v2/posts/{self.id}"
        self.change = {"custom_fields": {"subtitle": "New"}}
        self.before, self.after = "Old", "New"

    def read(self):
        return self.wordpress.rest("GET", self.route).body["acf"]["subtitle"]


class AltText:
    def __init__(self, wordpress):
        self.wordpress = wordpress
        headers = {"Authorization": wordpress.users["editor"].authorization}
        with httpx.Client(base_url=wordpress.url, headers=headers, trust_env=False, timeout=60) as editor:
            self.id = editor.post("/wp-json/wp/v2/media", files={"file": ("jam.png", png(1), "image/png")}).json()["id"]
        self.name, self.route = f"media:{self.id}", f"/wp/v2/media/{self.id}"
        self.change = {"content": "A jar of jam"}
        self.before, self.after = "", "A jar of jam"

    def read(self):
        return self.wordpress.rest("GET", self.route).body["alt_text"]


class Redirect:
    def __init__(self, wordpress):
        old = new_post(wordpress)
        target = f"/{new_post(wordpress)['slug']}/"
        self.id, self.link = old["id"], old["link"]
        self.name, self.route = str(self.id), f"/wp/v2/posts/{self.id}"
        self.change = {"unpublish": True, "redirect_to": target}
        self.before, self.after = (200, ""), (301, target)

    def read(self):
        page = head_of(self.link)
        return page.status, page.location


@pytest.mark.parametrize("kind", sampled([AcfField], full=[AcfField, AltText, Redirect]))
async def test_an_edit_and_its_undo_are_each_written_once(wordpress, smtp, tmp_path, kind):
    async with contextlib.AsyncExitStack() as stack:
        stack.enter_context(with_plugins(wordpress, acf=True))
        stack.enter_context(hosted_with(wordpress, COUNT_WRITES))
        edited = kind(wordpress)
        proxy = stack.enter_context(fault_proxy_before(wordpress.url))
        home = real_home(tmp_path, wordpress, smtp, {"blog": proxy.url})
        settings = home.path / "remit.toml"
        settings.write_text(settings.read_text().replace("[site.blog]", '[site.blog]\ncustom_fields = ["subtitle"]'))
        home.issue("--uses", "9", "--unpublish")
        worker = stack.enter_context(working(home))
        writer = await stack.enter_async_context(agent(home, "--no-worker"))

        async def run_with_a_kill(**arguments):
            command = answer(await writer.call("propose_publish", **arguments))["command_id"]
            waiting = await writer.settled(command)
            earlier = len(proxy.seen)
            proxy.arm(Armed(fault=Fault.DELAY_BEFORE, match=f"POST /wp-json{edited.route}", meanwhile=worker.kill))
            home.approve_by_hash(command, waiting["approval"]["content_hash"])
            await until(lambda: any(request.fault for request in proxy.seen[earlier:]))
            worker.start()
            done = await writer.settled(command)
            assert (done["state"], home.is_asking()) == ("SUCCESS", False), done
            assert "OUTCOME_LOST" in {event["type"] for event in home.events(command)}
            return command

        def writes():
            return len(wordpress.sql(f"SELECT 1 FROM wp_postmeta WHERE post_id = {edited.id} AND meta_key = 'written'"))

        async def edit_with_a_kill(**change):
            found = answer(await writer.call("query_command_status", post=edited.name))
            return await run_with_a_kill(**found["edit"]["arguments"], **change)

        command = await edit_with_a_kill(**edited.change)
        assert (edited.read(), writes()) == (edited.after, 1)
        if kind is Redirect:  # a takedown is reversed by publishing the post again
            await edit_with_a_kill(status="publish")
        else:
            await run_with_a_kill(undo=command)
        assert (edited.read(), writes()) == (edited.before, 2)
