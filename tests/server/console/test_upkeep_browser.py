"""An editor reads a moderation, a merge and a deletion, on a phone and at a desk."""

import pytest

from tests.adapters.upkeep.commenting import add_comments
from tests.adapters.upkeep.conftest import desk as desk
from tests.adapters.upkeep.conftest import ids as ids
from tests.adapters.upkeep.conftest import site as site
from tests.support.connectors import connected
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page

pytestmark = [*BROWSER_MARKS, pytest.mark.usefixtures("authenticator")]
HEADINGS = "return [...document.querySelectorAll('.worded .outcome')].map((each) => each.textContent)"
FITS = """return [document.documentElement, ...document.querySelectorAll('.worded')]
  .every((each) => each.scrollWidth <= each.clientWidth)"""

SEEN_PHRASES = """return [...document.querySelectorAll('.r-what strong')]
  .filter((each) => each.scrollWidth <= each.clientWidth)
  .filter((each) => each.getBoundingClientRect().right <= each.parentNode.getBoundingClientRect().right + 1)
  .map((each) => each.textContent)"""


async def test_each_page_fits_and_has_a_heading_for_each_outcome(site, ids, desk, window):
    long_word = {"author": "A" * 200, "author_url": f"https://{'b' * 150}.example/", "content": "c" * 900}
    good, spam = add_comments(site, long_word, long_word)
    proposals = {
        "moderate_comments": ({"approve": [good], "spam": [spam]}, "Mark 1 comment as spam"),
        "merge_terms": ({"kind": "tag", "term": "Expresso", "into": "Espresso"}, "Redirect 1 URL"),
        "delete_term": ({"kind": "category", "term": "Brews"}, "Delete 1 menu link"),
    }
    async with connected(desk) as agent, browsing(desk, window) as url:
        for tool, (arguments, heading) in proposals.items():
            waiting = await agent.propose(f"blog_upkeep_{tool}", arguments)
            await window.open(f"{url}/approvals/{waiting['command_id']}")
            assert heading in await window.run(HEADINGS)
            for size in SIZES:
                await window.resize(*size)
                assert await window.run(FITS), (tool, size)
            await check_page(window, tool, ".worded")
        await window.resize(*SIZES[0])
        await window.open(url)
        assert await window.run(SEEN_PHRASES) == [
            "1 comment",
            "1 comment as spam",
            'the tag "Expresso" into "Espresso"',
            'the category "Brews"',
        ]
