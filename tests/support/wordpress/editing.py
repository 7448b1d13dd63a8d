"""Sample posts, and a real site on which an agent and people edit them."""

import contextlib
import sqlite3

from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.pictures import png
from tests.system.e2e.real import fresh_name

PARAGRAPH = "<!-- wp:paragraph -->\n<p>{}</p>\n<!-- /wp:paragraph -->"
CONTENT = "\n\n".join(
    (
        PARAGRAPH.format('You recieve plums &amp; 糖, C:\\new, {{ name }} and <a href="bad link">more</a>.'),
        '<!-- wp:acme/box {"a":"\\u003cb\\u003e"} -->\r\n<DIV  class=x>Box<br/></DIV><!-- /wp:acme/box -->',
        '<!-- wp:html --><iframe src="https://video.example/1"></iframe><!-- /wp:html -->',
        '<!-- wp:shortcode -->[gallery ids="999999"]<!-- /wp:shortcode --><!-- wp:latest-posts /-->',
    )
)
TYPO = {"replacements": [{"old": "recieve", "new": "receive"}]}
FIXED = CONTENT.replace("recieve", "receive")
MARCH = "2099-03-01T09:00:00"
STORED = (
    *("slug", "status", "password", "date_gmt", "author", "categories", "tags", "featured_media"),
    *("comment_status", "sticky", "meta"),
)


class Site:
    def __init__(self, room):
        self.room, self.write = room, room.write

    async def post(self, **fields):
        return (await self.write(**{"title": f"Jam & <em>{fresh_name()}</em>", "content": CONTENT} | fields))["id"]

    async def image(self):
        files = {"file": ("jam.png", png(1), "image/png")}
        return (await self.room.person.post("media", files=files)).json()["id"]

    async def stored(self, number, kind="posts"):
        post = (await self.room.person.get(f"{kind}/{number}?context=edit")).json()
        return {name: post[name]["raw"] for name in ("title", "content", "excerpt")} | {n: post.get(n) for n in STORED}

    async def edit(self, number, **changes):
        found = await self.room.query(post=str(number))
        return await self.room.propose(**found["edit"]["arguments"], **changes)

    async def article(self, name, **more):
        whole = {
            "site": "blog",
            "article_id": name,
            "slug": name,
            "version": 1,
            "title": "Fair",
            "content": "On 3 May.",
        }
        return await self.room.propose(**whole | more)

    async def shown(self, status):
        assert status.get("state") == "AWAITING_APPROVAL", status
        return await self.room.remit(f"approve {status['command_id']} --show")

    async def draft(self, status):
        return (await self.shown(status))["subject"]["baseline"]["post_id"]

    async def status(self, status):
        return await self.room.settled(await self.room.query(command_id=status["command_id"]))

    async def approve(self, status, ends="SUCCESS"):
        assert status.get("state") == "AWAITING_APPROVAL", status
        signed = (
            f"--hash {status['approval']['content_hash']} --operator-key {self.room.desk.home}/operators/olivia.pem"
        )
        await self.room.remit(f"approve {status['command_id']} {signed}")
        after = await self.status(status)
        assert (after["state"], self.sql("SELECT facts FROM reviews")) == (ends, []), after
        return after

    async def screens(self, status):
        """The approval in the console and in a terminal."""
        visitor = Visitor(console_app(self.room.at))
        await visitor.logs_in()
        terminal = await self.room.desk.asks("approve", status["command_id"], "--show", as_json=False)
        return (await visitor.get(f"/approvals/{status['command_id']}")).text, " ".join(terminal.stdout.split())

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.room.desk.home / "remit.db", timeout=30)) as journal, journal:
            return journal.execute(statement).fetchall()
