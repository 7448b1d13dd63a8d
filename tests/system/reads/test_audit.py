"""`remit audit` reads the posts that an agent has edited."""

import pytest

from tests.support.audits import audited
from tests.support.wordpress.editing import CONTENT, TYPO, Site

pytestmark = pytest.mark.services


async def test_edits_that_a_person_has_reverted_or_changed_are_listed(real_room):
    site = Site(real_room)
    number = await site.post()
    edits = [
        await site.approve(await site.edit(number, **TYPO)),
        await site.approve(await site.edit(number, title="First")),
        await site.approve(await site.edit(number, title="Second")),
    ]
    assert await audited(real_room.desk, *edits) == ["still_there", "superseded", "still_there"]
    await site.write(f"posts/{number}", content=CONTENT, title="By a person")
    assert await audited(real_room.desk, *edits) == ["gone", "superseded", "changed_since"]
