"""The inbox and a proposal of the filesystem server in Chromium, with a passkey, on a phone and a desktop."""

from tests.server.setup.wrapping.selections import MANY
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page
from tests.system.integration.plans import conftest as plans

pytestmark = BROWSER_MARKS
notes = plans.notes
ROOM_ABOVE_BAR = """
const padding = parseFloat(getComputedStyle(document.documentElement).scrollPaddingBottom);
return padding - document.querySelector(".decide").offsetHeight;
"""
BUDGET = "".join(f"- Item {number}: {number * 3 + 180}\n" for number in range(42))
IS_IN_VIEW = """return ["h1", ".diff .del", ".decide button.main"].map((selector) => {
  const element = document.querySelector(selector), box = element.getBoundingClientRect();
  return scrollY === 0 && element.contains(document.elementFromPoint(box.left + box.width / 2, box.bottom - 4));
})"""
SELECTED = "return [...document.querySelectorAll('.pick input')].map((box) => box.checked)"


async def propose(agent, call):
    return await agent.propose(call["tool"].removeprefix("propose_"), call["arguments"])


async def test_a_phone_shows_the_change_at_once_and_decides_a_selection_with_one_touch(
    desk, notes, window, authenticator, monkeypatch
):
    monkeypatch.setattr("server.console.undo._PREVIEW_WAIT_S", 90)
    (notes.folder / "budget.md").write_text(BUDGET)
    await desk.wrapped("files", command=notes.server)
    async with browsing(desk, window) as url, desk.serving(*MANY) as agent:
        overwrite = await propose(agent, notes.write("budget.md", BUDGET.replace("219", "2190")))
        await window.open(f"{url}/approvals/{overwrite['command_id']}")
        for size in reversed(SIZES):
            await window.resize(*size)
            assert await window.run(IS_IN_VIEW) == [True] * 3, size
        assert (await window.text("h1"), await window.text("ins")) == ("Overwrite budget.md", "2190")
        assert "can be undone" in await window.text(".meta")
        await check_page(window, "proposal", ".diff")
        touches = authenticator()
        await window.press(".decide button.main")
        await window.find("#status .state.good")
        assert (authenticator(), "2190" in notes.files()["budget.md"]) == (touches + 1, True)
        await check_page(window, "finished", "#undo")
        await window.press("#undo button")
        await window.find(".decide")
        assert authenticator() == touches + 2, "the request for the undo is signed too"
        assert "budget.md" in await window.text(".fields")
        await window.press(".decide button.main")
        await window.find("#status .state.good")
        assert (authenticator(), notes.files()["budget.md"]) == (touches + 3, BUDGET)

        await decide_a_selection(window, url, agent, notes)
        assert authenticator() == touches + 5
    assert (notes.files()["a.md"], "merged.md" in notes.files()) == ("1st\n", False)


async def decide_a_selection(window, url, agent, notes):
    calls = [notes.edit("a.md", "first", "1st"), notes.write("merged.md", "text\n" * 900)]
    statuses = [await propose(agent, call) for call in (*calls, notes.move("merged.md", "c.md"))]
    await window.open(url)
    await window.press("#select-all")
    assert await window.run(SELECTED) == [True, False, False], "the move must not overtake the write"
    assert "merged.md" in await window.text("#selection-note")
    assert await window.text(".peek[open] .add") == "+\n1st"
    statuses.append(await propose(agent, notes.mkdir("old")))
    assert await window.text("#arrived:not([hidden])") == "1 new"
    await window.press("#arrived button")
    assert (await window.run(SELECTED), await window.text("#count")) == ([True, False, False, False], "4")
    await check_page(window, "inbox", ".new")
    await window.press("#approve-selection")
    approved = statuses[0]["command_id"]
    await window.find(f"#proposals:not(:has([data-id={approved}]))")  # the old page keeps its selected row
    await window.find(f"#results [href$={approved}] .state.good")
    assert await window.run(SELECTED) == [False] * 3

    for status in statuses[1:]:
        await window.press(f"[data-id={status['command_id']}] input")
        assert await window.run(ROOM_ABOVE_BAR) >= 0
    assert await window.run("return document.querySelector('#approve-selection').disabled")
    await window.press("#reject-choice summary")
    await window.press("#reject-selection button")
    await window.find(".clear")
    assert [(await agent.settled(status))["state"] for status in statuses] == ["SUCCESS", *["FAILED"] * 3]
