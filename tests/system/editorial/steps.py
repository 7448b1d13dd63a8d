"""What an agent and an approver do in these tests."""

import contextlib
import json

from tests.system.e2e.real import fresh_name


def new_article(**arguments):
    name = fresh_name()
    return {"site": "blog", "article_id": name, "version": 1, "title": name, "content": "Boil the plums.", **arguments}


async def edit_of(room, post):
    return (await room.query(post=str(post["id"])))["edit"]["arguments"]


async def stored(room, post, base="posts"):
    return (await room.person.get(f"{base}/{post['id']}?context=edit")).raise_for_status().json()


async def approve(room, proposed):
    """Return what the approver signed, and the command's status afterwards."""
    assert proposed.get("state") == "AWAITING_APPROVAL", proposed
    command, key = proposed["command_id"], room.desk.home / "operators/olivia.pem"
    shown = await room.remit(f"approve {command} --show")
    await room.remit(f"approve {command} --hash {shown['content_hash']} --operator-key {key}")
    return shown["subject"], await room.settled(await room.query(command_id=command))


async def published(room, base="posts", **arguments):
    """Publish with one approval and no review. Return the settings that the approver saw, and the stored post."""
    subject, done = await approve(room, await room.propose(**arguments))
    assert (done["state"], done["live"], done["url"]) == ("SUCCESS", True, subject["target"]["url"]), done
    assert not (await room.at.status.saga(done["command_id"])).reviews
    return subject.get("settings"), await stored(room, {"id": subject["target"]["post_id"]}, base)


async def problem_of(room, **arguments):
    """Return why a proposal was stopped before its approval."""
    stopped = await room.propose(**arguments)
    assert (stopped.get("next_action"), "state" in stopped) == ("fix_input", True), stopped
    assert not (await room.at.status.saga(stopped["command_id"])).approvals
    return " ".join(stopped["problems"])


async def edit(room, reference, **changes):
    found = await room.query(post=str(reference))
    assert "edit" in found, found
    return await room.propose(**found["edit"]["arguments"], **changes)


async def applied(room, proposed):
    """Approve, and require success without a review. Return the subject as text, and the status."""
    subject, done = await approve(room, proposed)
    assert done["state"] == "SUCCESS", done
    assert not (await room.at.status.saga(done["command_id"])).reviews
    return json.dumps(subject, ensure_ascii=False), done


def swap(old, new, **more):
    return {"replacements": [{"old": old, "new": new, **more}]}


def paragraph(html):
    return f"<!-- wp:paragraph -->\n<p>{html}</p>\n<!-- /wp:paragraph -->"


@contextlib.contextmanager
def plugin(wordpress, code):
    file = wordpress.directory / f"site/wp-content/mu-plugins/{fresh_name()}.php"
    file.write_text(f"<?php {code}")
    try:
        yield
    finally:
        file.unlink()
