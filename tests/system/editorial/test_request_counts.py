"""How many requests everyday jobs cost a real WordPress, from the proposal to the result."""

import contextlib

import pytest

from tests.support.wordpress.plugins import with_plugins
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.editorial.steps import applied, edit, edit_of, new_article, paragraph, published, swap


@contextlib.contextmanager
def requests_at_most(host, limit):
    before = len(host.seen)
    yield
    lines = [f"{each.status} {each.line[:130]}" for each in host.seen[before:]]
    print(len(lines), "requests:", *lines, sep="\n")
    assert len(lines) <= limit
    assert host.most_at_once <= host.rules.at_once_max


async def test_an_article_with_eight_new_tags(hosted_room, host):
    tags = [fresh_name() for _ in range(8)]
    with requests_at_most(host, 35):
        _, post = await published(hosted_room, **new_article(tags=tags))
    assert len(post["tags"]) == 8


async def test_fixing_a_typo(hosted_room, host, wordpress):
    name = fresh_name()
    post = await hosted_room.write(title=name, content=paragraph("You recieve jam."))
    arguments = await edit_of(hosted_room, post)
    with requests_at_most(host, 20):
        await applied(hosted_room, await hosted_room.propose(**arguments, **swap("recieve", "receive")))
    assert [row.content for row in rows_of(wordpress, name)] == [paragraph("You receive jam.")]


async def test_a_search_reads_the_theme_only_the_first_time(hosted_room, host):
    name = fresh_name()
    for number in range(2):
        await hosted_room.write(title=f"Jam {number}", content=paragraph(name))
    with requests_at_most(host, 12):
        await hosted_room.query(search=fresh_name())
    with requests_at_most(host, 5):
        found = await hosted_room.query(search=name)
    assert len(found["untrusted"]["posts"]) == 2


async def test_an_edit_of_ten_posts(hosted_room, host, wordpress):
    name = fresh_name()
    edits = []
    for number in range(10):
        post = await hosted_room.write(title=f"{name} {number}", content=paragraph("You recieve jam."))
        if number % 2:  # some posts have revisions
            await hosted_room.write(f"posts/{post['id']}", excerpt="Jam")
        edits.append(await edit_of(hosted_room, post) | swap("recieve", "receive"))
    with requests_at_most(host, 130):
        await applied(hosted_room, await hosted_room.propose(**edits[0], more_edits=edits[1:]))
    assert [row.content for row in rows_of(wordpress, name)] == [paragraph("You receive jam.")] * 10


RELEASED_REQUESTS = {"": (13, 20, 20), "yoast": (13, 20, 19), "rank-math": (14, 20, 21), "theme": (13, 20, 20)}
"""What release 0.8.0 needs in the next test, for an article and for two edits with their reads."""


@pytest.mark.parametrize("seo", RELEASED_REQUESTS)
async def test_search_checks_add_at_most_one_request(hosted_room, host, wordpress, seo):
    room, counts = hosted_room, []

    @contextlib.contextmanager
    def counted():
        before = len(host.seen)
        yield
        counts.append(len(host.seen) - before)

    with with_plugins(wordpress, seo):
        post = await room.write(title=fresh_name(), content=paragraph("You recieve jam."))
        with counted():
            await applied(room, await room.propose(**new_article(meta_description="Plums.")))
        with counted():
            await applied(room, await edit(room, post["id"], **swap("recieve", "receive")))
        described = {} if seo == "theme" else {"meta_description": "Pears."}
        with counted():
            await applied(room, await edit(room, post["id"], title=fresh_name(), **described))
    assert all(now <= released + 1 for now, released in zip(counts, RELEASED_REQUESTS[seo], strict=True)), counts
