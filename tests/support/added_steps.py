"""A site whose articles are followed by steps, and the services that those steps call."""

import asyncio
import contextlib
import re
import shutil
import time

from server.simulation.sandbox.running import Sandbox
from tests.repo.tree import ROOT
from tests.support.pictures import png
from tests.support.wordpress.editing import Site
from tests.system.reads.conftest import newsroom
from tests.testbeds.vendors import indexnow
from tests.testbeds.vendors.base import Vendor

GUIDE = (ROOT / "docs/guides/added-steps.md").read_text()
SHIPPED = ROOT / "server/intents/shipped/systems"
TOKEN = "110201543:test-token-5Fq0sWm2"
COPY = """
name = "NAME"
summary = "Copy the article"
key = "title"
arguments = { title = "string", html = "string?", cover = "string?", draft = "string?" }
systems.social = { url = "${settings.url}", bearer = "${secrets.token}" }

[[steps]]
name = "copy"
request = "POST /NAME"
json = { title = "${args.title}", html = "${args.html}", cover = "${args.cover}", draft = "${args.draft}" }
"""


def guide_block(containing):
    (block,) = (each for each in re.findall(r"```toml[^\n]*\n(.*?)```", GUIDE, re.DOTALL) if containing in each)
    return block


class Social(Vendor):
    """Stores whatever is posted to any path, and has no lookup."""

    def __init__(self):
        super().__init__()
        self.posted = []

    def respond(self, request):
        if request.path == f"/bot{TOKEN}/sendMessage":
            self.posted.append(("/sendMessage", request.json))
            return 200, {"ok": True, "result": {"message_id": len(self.posted)}}
        if request.headers.get("authorization") != f"Bearer {TOKEN}":
            return 401, {"error": "The access token is invalid"}
        self.posted.append((request.path, request.json))
        return 200, {"id": f"id-{len(self.posted)}", "url": f"{self.url}/@blog/{len(self.posted)}"}

    @property
    def statuses(self):
        return [body["status"] for path, body in self.posted if path == "/api/v1/statuses"]


def write_secret(home, name, value):
    file = home / "secrets" / name
    file.touch(mode=0o600)
    file.write_text(value)


class Chain(Site):
    """`engines` is IndexNow, and `social` gets every other step."""

    def __init__(self, room, engines, social):
        super().__init__(room)
        self.engines, self.social = engines, social
        self.home, self._running = room.desk.home, None
        self.base = room.desk.settings.read_text()
        (self.home / "intents").mkdir(exist_ok=True)
        write_secret(self.home, "mastodon", TOKEN)

    async def image(self):
        headers = {"Content-Disposition": "attachment; filename=jam.png", "Content-Type": "image/png"}
        return (await self.room.person.post("media", content=png(1), headers=headers)).json()["id"]

    def shipped(self, name, settings, **secrets):
        """Return the section that enables a shipped system."""
        shutil.copy(SHIPPED / f"{name}.toml", self.home / "intents")
        values = {"file": f"intents/{name}.toml", **settings}
        for key, value in secrets.items():
            write_secret(self.home, f"{name}.{key}", value)
            values[f"{key}_file"] = f"secrets/{name}.{key}"
        return f"[intent.{name}]\n" + "".join(f'{key} = "{value}"\n' for key, value in values.items())

    def indexnow(self):
        settings = {"url": self.engines.url, "site": self.room.site.url}
        return self.shipped("indexnow", settings, key=indexnow.KEY) + guide_block("steps.indexnow")

    def mastodon(self):
        """Follow the guide."""
        (self.home / "intents/mastodon.toml").write_text(guide_block('name = "mastodon"'))
        return guide_block("[intent.mastodon]").replace("https://mastodon.example", self.social.url)

    def copy(self, name, arguments, text=COPY, suffix="toml"):
        (self.home / f"intents/{name}.{suffix}").write_text(text.replace("NAME", name))
        enabled = f'file = "intents/{name}.{suffix}"\nurl = "{self.social.url}"\ntoken_file = "secrets/mastodon"'
        return f"[intent.{name}]\n{enabled}\n[site.blog.steps.{name}]\narguments = {arguments}\n"

    async def restart(self, *sections, has_worker=True):
        """Stop Remit, and start it with these sections in addition to the site's."""
        await self.stop()
        self.room.desk.settings.write_text("\n".join((self.base, *sections)))
        self._running = self.room.stack = contextlib.AsyncExitStack()
        await self.room.start(has_worker=has_worker)

    async def stop(self):
        if self._running is not None:
            await self._running.aclose()
        self._running = None

    async def sign(self, status):
        key = self.home / "operators/olivia.pem"
        shown = await self.shown(status)
        await self.room.remit(f"approve {status['command_id']} --hash {shown['content_hash']} --operator-key {key}")

    async def until(self, status, condition):
        """Return the operator's view of the command once the condition holds for it."""
        async with asyncio.timeout(60):
            while not condition(view := await self.room.at.status.view(status["command_id"])):  # noqa: ASYNC110 (polls)
                await asyncio.sleep(0.05)
        return view

    async def run(self, status):
        """Approve, and return the agent's status once the command is done or needs a person for every open step."""
        await self.sign(status)
        return await self.rested(status)

    async def rested(self, status):
        def is_resting(view):
            is_moving = any(each.state in ("QUEUED", "RUNNING") for each in view.nested_sagas)
            needs_person = view.waiting_for is not None and view.waiting_for.needs_person
            return view.done or (needs_person and view.approval.state != "PENDING" and not is_moving)

        await self.until(status, is_resting)
        return await self.room.query(command_id=status["command_id"])

    async def rule(self, status, verdict):
        await self.submit_ruling(status, verdict)
        return await self.rested(status)

    async def submit_ruling(self, status, verdict):
        view = await self.room.at.status.view(status["command_id"])
        review, key = view.reviews[0].review_id, self.home / "operators/olivia.pem"
        await self.room.remit(f"review rule {review} {verdict} --reason checked --operator-key {key}")
        await self.until(status, lambda view: review not in [each.review_id for each in view.reviews])


def states(status):
    return {step["name"]: step["state"] for step in status.get("nested_sagas", ())}


@contextlib.asynccontextmanager
async def chain_at(home, wordpress=None):
    """Yield a `Chain` on that site, or else on the sandbox's. Remit runs once `restart` has been called."""
    async with contextlib.AsyncExitStack() as stack:
        if wordpress is None:
            site, login = Sandbox(home / "sandbox.db", time.time), ("editor1", "sandbox-editor1")
            await site.start()
            stack.push_async_callback(site.stop)
        else:
            editor = wordpress.users["editor"]
            site, login = wordpress, (editor.login, editor.application_password)
        room = await stack.enter_async_context(newsroom(home, site.url, *login, is_started=False))
        room.site = site
        await room.token("--site blog --unpublish --read-drafts")
        chain = Chain(room, stack.enter_context(indexnow.IndexNow()), stack.enter_context(Social()))
        stack.push_async_callback(chain.stop)
        yield chain
