"""An editor's pages show texts as they were written, and names in place of IDs."""

import html
import re

import pytest

from tests.support.pictures import data_url, png
from tests.support.wechat_copies import add_to_library
from tests.support.wordpress.correcting import console_of, correcting, report_worker
from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import swap
from tests.system.reads.conftest import real_room as real_room
from tests.system.reads.conftest import room as room

pytestmark = pytest.mark.slow

MACHINE_WORDS = re.compile(
    r".{0,30}(?:artifact://|media library item|wechat_draft|featured_media|[0-9a-f]{32}|<p>|<!--)"
)
_FOLDED_SOURCE = re.compile(
    r"<details[^>]*><summary>(?:All signed fields|HTML source|Changes to the HTML|Identifiers)"
    r".*?</details>(?:\s*</details>)?",
    re.DOTALL,
)


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with correcting(home) as made:
        yield made


def readable(markup):
    """Return the text outside the sections that say they hold source or signed fields."""
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", _FOLDED_SOURCE.sub("", markup))).split())


async def test_pages_name_pictures_and_steps_in_words(chain):
    cover = await add_to_library(chain, png(1, 90, 40))
    content = f"Plums.\n\n![A jar]({data_url(png(2, 90, 40))})"
    new = await chain.article("jam", content=content, featured_image=data_url(png(3, 90, 40)))
    post = await chain.post(title="Figs", content="<p>You recieve figs.</p>", featured_media=cover["id"])
    edit = await chain.edit(post, **swap("recieve", "receive"), featured_image=data_url(png(4, 90, 40)))
    visitor = await console_of(chain)
    pages = [(await visitor.get(path)).text for path in ("/", *(f"/approvals/{p['command_id']}" for p in (new, edit)))]
    assert "<del>recieve</del><ins>receive</ins>" in pages[0]
    assert "WeChat draft" in readable(pages[0])
    for proposed in (new, edit):
        await chain.run(proposed)
        page = (await visitor.get(f"/commands/{proposed['command_id']}")).text
        pages.append(re.sub(r'<div id="timeline".*?<aside>', "", page, flags=re.DOTALL))  # the journal's own record
    for page in pages:
        assert MACHINE_WORDS.findall(readable(page)) == []


async def test_a_correction_is_no_warning(room):
    site = Site(room)
    proposed = await site.article("jam")
    await site.write(f"posts/{await site.draft(proposed)}", title="Plum jam")
    await report_worker(room)
    page, _ = await site.screens(proposed)
    visitor = await console_of(site, "olivia")
    inbox = (await visitor.get("/")).text
    assert (">corrected<" in inbox, "flag state bad" in inbox, "Check before approving" in page) == (True, False, False)
    await site.approve(await site.status(proposed))
    done = readable((await visitor.get(f"/commands/{proposed['command_id']}")).text)
    assert ("changes that an editor made" in done, "Warning" in done) == (True, False)


async def test_an_opened_row_links_to_the_editor(room):
    site = Site(room)
    draft = await site.draft(await site.article("jam"))
    await site.article("risky", content="<p>[video]</p>", content_format="html")
    inbox = (await (await console_of(site, "olivia")).get("/")).text
    assert re.findall(r"post\.php\?post=(\d+)[^>]*>Edit in WordPress", inbox) == [draft]


@pytest.mark.services
async def test_the_author_whom_an_editor_chose_is_named(real_room, wordpress):
    site, other = Site(real_room), wordpress.users["author"]
    author = (await real_room.person.get("users/me", auth=(other.login, other.application_password))).json()
    proposed = await site.article(fresh_name())
    await site.write(f"posts/{await site.draft(proposed)}", author=author["id"])
    await report_worker(real_room)
    page, terminal = await site.screens(proposed)
    assert f"<dt>Author</dt><dd>{author['name']}</dd>" in page
    assert f"author {author['name']}" in terminal
    await site.approve(await site.status(proposed))


async def test_a_repeated_proposal_says_that_its_failure_is_the_earlier_one(room):
    site = Site(room)
    await site.article("jam", categories=["Preserves"])
    await site.write("categories", name="Preserves")
    again = await site.article("jam", categories=["Preserves"])
    assert "This is the earlier result" in again["say_to_user"]
    assert again["problems"][0].startswith("Earlier result:")
    assert "as version 2" in again["fix"]
    assert (await site.article("jam", categories=["Preserves"], version=2))["state"] == "AWAITING_APPROVAL"
