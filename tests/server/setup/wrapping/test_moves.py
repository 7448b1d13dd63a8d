"""Two addresses are laid out as a diff, but do not show what a move replaces at its destination."""

import pytest

from server.operations.approvals.call_screen import missing_diff_note
from tests.server.setup.wrapping.profiled import serving
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import terminal_page


@pytest.mark.parametrize("is_paired", [True, False])
async def test_the_page_of_a_move_says_that_it_cannot_show_what_is_replaced(desk, office, is_paired):
    if not is_paired:
        desk.edit("office", "move_note", pair=False)
    async with serving(desk) as agent:
        move = {"oldPath": "plain.md", "newPath": "jam.md", "overwrite": True}
        shown = await terminal_page(desk, await agent.propose("office_move_note", move))
    assert ("cannot show what this replaces or deletes" in shown, "present value" in shown) == (True, is_paired)


@pytest.mark.parametrize(
    ("arguments", "has_note"),
    [
        ({"bucket": "b", "old_slot": "My notes", "new_slot": "Old notes"}, True),
        ({"old": "a", "new": "b"}, True),
        ({"oldPath": "a", "newPath": "b", "oldText": "c", "newText": "d"}, True),
        ({"path": "a", "old_string": "b", "new_string": "c"}, False),
        ({"path": "a", "edits": [{"oldText": "b", "newText": "c"}]}, False),
        ({"path": "a", "search": "b", "replace": "c"}, False),
        ({"path": "a", "old_source": "b\nc", "new_source": "d"}, False),
    ],
)
def test_only_an_edit_of_a_text_shows_what_it_replaces(arguments, has_note):
    assert bool(missing_diff_note(arguments)) == has_note
