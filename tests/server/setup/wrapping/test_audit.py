"""`remit audit` reads the objects of wrapped calls, and counts those that it cannot read."""

import pytest

from tests.server.setup.wrapping.profiled import FILES, move, serving, undo, write
from tests.support.audits import audited
from tests.support.wrapping.tracker import ISSUE, comment, update
from tests.support.wrapping.tracker import tracker as tracker


@pytest.mark.services
async def test_files_that_were_deleted_restored_or_edited_are_listed(desk, tmp_path):
    notes = tmp_path / "notes"
    (notes / "old").mkdir(parents=True)
    names = ["deleted", "restored", "edited", "kept", "old/moved", "undone"]
    for name in names:
        (notes / name).write_text("before")
    await desk.wrapped("files", command=[FILES(), notes])
    async with serving(desk) as agent:
        done = [await agent.run(*write(notes / name, "after")) for name in names]
        done.append(await undo(agent, done[-1]))
        await agent.run(*move(notes / "old", notes / "new"))
    (notes / "deleted").unlink()
    (notes / "restored").write_text("before")
    (notes / "edited").write_text("by a person")
    expected = ["gone", "gone", "changed_since", "still_there", "superseded", "superseded", "still_there"]
    assert await audited(desk, *done) == expected


async def test_a_paired_call_is_compared_by_its_fields_and_a_receipt_is_no_lookup(desk, tracker):
    async with serving(desk) as agent:
        done = [
            await agent.run(*update(1, state="closed")),
            await agent.run(*update(1, body="First")),
            await agent.run(*update(1, body="Second", labels=["bug"])),
            await agent.run(*comment(2)),
        ]
    tracker.edit(1, state=ISSUE["state"])
    assert await audited(desk, *done) == ["gone", "superseded", "still_there", "not_checked"]

    earlier_calls = len(tracker.calls())
    shown = await desk.asks("audit", "--pace", "0", as_json=False)
    assert tracker.calls()[earlier_calls:] == ["get_issue"] * 3
    assert ("3 lookups" in shown.stdout, "1 not checked" in " ".join(shown.stdout.split())) == (True, True)
