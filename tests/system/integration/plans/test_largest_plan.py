"""Long plans and their undos, with the token that `remit up` issues."""

import json

import pytest

from execution.core.plans.groups import CALLS_MAX
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.jobs.alerts.waiting import describe_change
from tests.system.integration.plans.conftest import Planner
from tests.system.integration.plans.screens import phone

pytestmark = [pytest.mark.slow, pytest.mark.services, pytest.mark.xdist_group("console-browser")]
RUN = 51
"""The fewest calls that get a short result. Running more only takes longer."""


async def check_first_screen(desk, at, plan, profile):
    """The two harmful calls come before the 198 harmless ones."""
    async with phone(desk, profile) as window:
        screen = await window.first_screen(plan)
    assert "199 files moved, 1 edited. 1 call cannot be undone." in screen
    assert screen.index("lost for good") < screen.index("a.md to public/a.md") < screen.index("198 files moved")
    alert = await at.store.read(lambda conn: describe_change(conn, plan["command_id"]))
    assert "(199 files moved, 1 edited. 1 call cannot be undone.)" in alert


async def test_the_largest_plan_fits_in_a_token_and_on_a_phone_and_a_long_one_has_short_results(desk, notes, tmp_path):
    for folder in ("archive", "public"):
        (notes.folder / folder).mkdir()
    for number in range(CALLS_MAX):
        (notes.folder / f"IMG_{number}.txt").write_text(str(number))
    before = notes.files()
    (photo := notes.folder / "photo.png").write_bytes(b"\x89PNG\xff\xfe")
    moves = [notes.move(f"IMG_{number}.txt", f"holiday-{number}.txt") for number in range(CALLS_MAX)]
    calls = [notes.move(f"IMG_{number}.txt", f"archive/IMG_{number}.txt") for number in range(CALLS_MAX - 2)]
    calls[100:100] = [notes.move("a.md", "public/a.md"), notes.write("photo.png", "gone")]
    await desk.wrapped("files", command=notes.server)
    async with desk.serving() as served, open_installation(load_config(desk.home)) as at:
        agent = Planner(desk, served.send, served.tools)
        renewal = TokenRenewal(
            who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900, lifts_limits=True
        )
        await renewal.choose_decision(None, new=True, days=30)
        await renewal.check()
        assert (await agent.plan(*moves, moves[0]))["code"] == "limit_exceeded"
        largest = await agent.plan(*calls)
        assert (largest["state"], largest["calls"]) == ("AWAITING_APPROVAL", {"PENDING": f"1-{CALLS_MAX}"})
        await check_first_screen(desk, at, largest, tmp_path / "profile")
        await agent.send("propose_undo", {"command_id": largest["command_id"]})
        photo.unlink()  # `notes.files` reads only text
        assert (await agent.plan(*moves[::-1], preview=True))["accepted"] is False  # the token has room for its undo

        done = await agent.run_plan(*moves[:RUN])
        assert (done["calls"], done["live"]) == ({"DONE": f"1-{RUN}"}, True)
        assert notes.files().keys() >= {f"holiday-{number}.txt" for number in range(RUN)}
        whole = await agent.send("query_command_status", {"command_id": done["command_id"], "detail": "detailed"})
        assert whole["untrusted"]["results"][f"call_{RUN}"]["title"].startswith("Rename IMG_")

        undo = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        await desk.approve(undo)
        undone = await agent.settled(undo)
    assert (undone["state"], notes.files()) == ("SUCCESS", before)
    assert [len(each["untrusted"]["results"]) for each in (done, undone)] == [3, 3]
    assert max(len(json.dumps(each)) for each in (done, undone)) < 4_000
