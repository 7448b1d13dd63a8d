"""Causes lost responses, duplicates and orphans, and reads the resulting reviews and rulings."""

import json
import sqlite3
from typing import Any

from server.simulation.sandbox.faults import FaultKind
from tests.support.desk import Desk
from tests.system.integration.world import World, person, proposal

AUDIT = ("audit", "--pace", "0")
LEFT = "remit-abcdefghijklmnopqrstuvwx"
ASKING = (*AUDIT, "--open-reviews")


async def lost_mail(world: World, article: str = "article-0028") -> str:
    """A published article whose notification's answer was lost."""
    command_id = await world.until_approval(proposal(article=article, slug=article, notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    with world.unwatched(command_id):  # tests/execution/engine/test_rulings_in_workers.py watches this
        assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    return command_id


def ask_again(world: World, kind: str, *, times: int, later_ms: int = 0) -> None:
    """Questions like the first that was asked."""
    again = (
        "INSERT INTO reviews (review_id, root_id, command_id, kind, facts, verdicts, opened_at_ms, owner) "
        "SELECT review_id || ?, root_id, command_id, ?, facts, verdicts, opened_at_ms + ?, owner FROM reviews LIMIT 1"
    )
    with sqlite3.connect(world.database) as database:
        database.executemany(again, [(f"_{kind}_{number}", kind, later_ms) for number in range(times)])
    database.close()


async def left_draft(world: World) -> int:
    """A draft that a journal which is gone has made."""
    await person(world.sandbox.url, None, {"title": "ghost", "slug": LEFT, "status": "draft"})
    return max(int(post) for post in world.reality().posts)


async def questions(office: Desk) -> list[dict[str, object]]:
    listed = (await office.asks("review", "ls", "--kind", "ORPHAN")).document["reviews"]
    return [question for question in listed if question["object"].endswith("on wordpress blog")]


async def arrives(world: World) -> str:
    """The lost request is carried out after all; the id of what it makes."""
    (known,) = world.reality().posts.values()
    await person(world.sandbox.url, None, {name: known[name] for name in ("title", "content", "excerpt", "slug")})
    (extra,) = [name for name in world.reality().posts if name != str(known["id"])]
    return extra


async def rulings(world: World, command_id: str) -> list[dict[str, Any]]:
    events = await world.events(command_id)
    return [json.loads(event.body) for event in events if event.type == "RULED"]
