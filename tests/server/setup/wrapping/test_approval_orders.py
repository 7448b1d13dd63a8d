"""An agent's dependent file calls are approved in every order, on the real filesystem server.

A seed draws calls that all succeed in the order proposed. Each order must end with the same files, or stop a call that
says why, and lose no text that the order proposed keeps. FILE_JOBS sets how many jobs are drawn.
"""

import asyncio
import itertools
import os
import random
import shutil

import pytest

from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import FILES, edit, move, serving, write
from tests.server.setup.wrapping.selections import frozen
from tests.support.sampling import sampled
from tests.support.wrapping.rules import DONE, WAITS, add

pytestmark = pytest.mark.services

START = {"conf.md": "old conf\n", "notes.md": "old notes\n", "docs/a.md": "old a\n"}
NAMES = ("conf.md", "conf.old.md", "notes.md", "docs/a.md", "docs/b.md", "new/a.md")
FOLDERS = ("docs", "new")
ROTATION = [("move", "conf.md", "conf.old.md"), ("write", "conf.md", "new conf\n")]
KNOWN_JOBS = {
    "rotation": ROTATION,
    "copy": [("move", "conf.md", "conf.old.md"), ("write", "conf.md", START["conf.md"])],
    "folder": [("mkdir", "new"), ("write", "new/a.md", "new a\n")],
    "moved folder": [("move", "docs", "new"), ("mkdir", "docs"), ("write", "docs/a.md", "new a\n")],
}


@pytest.fixture
async def work(desk, tmp_path):
    (folder := tmp_path / "work").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    return folder


def filled(folder):
    (folder / "docs").mkdir(parents=True)
    for name, content in START.items():
        (folder / name).write_text(content)
    return folder


def contents(folder):
    return {str(each.relative_to(folder)): each.read_text() if each.is_file() else None for each in folder.rglob("*")}


def apply(folder, step):
    kind, name, *rest = step
    path = folder / name
    if kind == "mkdir":
        path.mkdir()
    elif kind == "write":
        path.write_text(rest[0])
    elif kind == "edit":
        path.write_text(path.read_text().replace(*rest, 1))
    else:
        path.rename(folder / rest[0])


def as_call(folder, step):
    kind, name, *rest = step
    if kind == "mkdir":
        return "files_create_directory", {"path": str(folder / name)}
    if kind == "move":
        return move(folder / name, folder / rest[0])
    return {"write": write, "edit": edit}[kind](folder / name, *rest)


def possible_steps(folder, number):
    """Yield the steps that succeed on the folder as it is."""
    for name in NAMES:
        path = folder / name
        if path.parent.exists():
            yield "write", name, f"text {number}\n"
        if path.exists():
            first_line = path.read_text().splitlines()[0]
            yield "edit", name, first_line, f"edit {number}"
            free = (other for other in NAMES if (folder / other).parent.exists() and not (folder / other).exists())
            yield from (("move", name, other) for other in free)
    for name, other in itertools.permutations(FOLDERS):
        if not (folder / name).exists():
            yield "mkdir", name
        elif not (folder / other).exists():
            yield "move", name, other


def paths_of(step):
    return step[1:3] if step[0] == "move" else step[1:2]


def draw_job(seed, folder):
    """Return three steps, each of which touches a path at, above or below one of an earlier step."""
    drawing = random.Random(seed)
    steps = []
    while len(steps) < 3:
        touched = [path for step in steps for path in paths_of(step)]
        choices = []
        for step in possible_steps(folder, len(steps)):
            pairs = itertools.product(paths_of(step), touched)
            is_related = any(own.startswith(other) or other.startswith(own) for own, other in pairs)
            if step not in steps and (is_related or not steps):
                choices.append(step)
        kind = drawing.choice(sorted({step[0] for step in choices}))
        steps.append(drawing.choice([step for step in choices if step[0] == kind]))
        apply(folder, steps[-1])
    return steps


async def decided(agent, status):
    """Approve a call, and return its status once it has ended or is held."""
    await agent.desk.approve(status)
    return await agent.settled(status)


async def check_every_order(agent, work, steps):
    """Return the orders in which no call was stopped."""
    for step in steps:
        apply(work / "model", step)
    expected = contents(work / "model")
    kept_texts = set(START.values()) & set(expected.values())
    finished_orders = []
    for order in itertools.permutations(range(len(steps))):
        folder = filled(work / "".join(map(str, order)))
        statuses = [await agent.propose(*as_call(folder, step)) for step in steps]
        context = f"{steps} approved in the order {order}"
        for position in order:
            statuses[position] = await decided(agent, statuses[position])
            assert kept_texts <= set(contents(folder).values()), context
        for position, status in enumerate(statuses):
            if status["state"] == WAITS:
                assert any(each["command_id"] in status["say_to_user"] for each in statuses[:position]), context
                statuses[position] = await decided(agent, status)

        stopped = [status for status in statuses if status["state"] != DONE]
        assert kept_texts <= set(contents(folder).values()), context
        assert all(status["done"] and status["error_code"] for status in stopped), context
        assert stopped or contents(folder) == expected, context
        assert not stopped or may_stop(steps, order), f"{context}: {stopped}"
        if not stopped:
            finished_orders.append(order)
    return finished_orders


def may_stop(steps, order):
    """A guard stops an overtaken version of a file, and a call whose page showed a file of a folder that has moved."""
    changes = [step[:2] for step in steps if step[0] != "move"]
    has_versions = len(set(changes)) < len(changes)
    moves_folder = any(step[0] == "move" and step[1] in FOLDERS for step in steps)
    return moves_folder or (has_versions and order != tuple(sorted(order)))


@pytest.mark.parametrize("name", KNOWN_JOBS)
async def test_a_known_job_in_every_order(desk, work, name):
    filled(work / "model")
    async with serving(desk) as agent:
        finished_orders = await check_every_order(agent, work, KNOWN_JOBS[name])
    assert len(finished_orders) == (0 if name == "moved folder" else 2)


FIRST_SEED = int(os.environ.get("FILE_FIRST_SEED", "0"))
JOBS = int(os.environ.get("FILE_JOBS", sampled(3, full=100)))


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + JOBS))
async def test_a_drawn_job_in_every_order(desk, work, seed):
    steps = draw_job(seed, filled(work / "model"))
    shutil.rmtree(work / "model")
    filled(work / "model")
    async with serving(desk) as agent:
        finished_orders = await check_every_order(agent, work, steps)
    assert (0, 1, 2) in finished_orders or may_stop(steps, (0, 1, 2))


async def test_the_list_and_the_pages_give_the_order(desk, work):
    filled(work)
    async with serving(desk) as agent, operating(desk) as operator:
        rename, fresh = [await agent.propose(*as_call(work, step)) for step in ROTATION]
        other = await agent.propose(*write("docs/conf.txt", "unrelated"))
        relative = await agent.propose(*write("conf.old.md", "related"))
        listed = (await desk.asks("ls")).document["commands"]
        assert [each["command_id"] for each in listed] == [
            each["command_id"] for each in (rename, fresh, other, relative)
        ]

        said = (
            f"depends on an earlier proposal that still waits: “Rename conf.md to conf.old.md” ({rename['command_id']})"
        )
        terminal = await desk.asks("approve", fresh["command_id"], "--show", as_json=False)
        assert "This depends on an earlier proposal that still waits" in " ".join(terminal.stdout.split())
        assert rename["command_id"] in terminal.stdout
        assert said in text(await operator.get(f"/approvals/{fresh['command_id']}"))
        for status, depends in ((rename, False), (fresh, True), (other, False), (relative, True)):
            page = text(await operator.get(f"/approvals/{status['command_id']}"))
            assert ("This depends on" in page) == depends
            assert "reject the other" not in page
        assert (await decided(agent, other))["state"] == DONE

        await desk.asks("reject", rename["command_id"], "--reason", "Not needed")
        await agent.settled(rename)
        assert "that was rejected" in text(await operator.get(f"/approvals/{fresh['command_id']}"))
        assert (await decided(agent, fresh))["state"] == DONE


async def test_a_rule_does_not_overwrite_what_a_waiting_move_would_keep(desk, work):
    filled(work)
    assert (await add(desk, "--system", "files.write_file", "--under", str(work))).code == 0
    async with serving(desk, "--allow-rules") as agent:
        rename, fresh = [await agent.propose(*as_call(work, step)) for step in ROTATION]
        assert fresh["state"] == WAITS
        assert [(await decided(agent, each))["state"] for each in (rename, fresh)] == [DONE, DONE]
    assert (work / "conf.old.md").read_text() == START["conf.md"]


async def test_a_move_notices_its_changed_source_and_holds_the_write_after_it(desk, work):
    filled(work)
    async with serving(desk) as agent:
        rename, fresh = [await agent.propose(*as_call(work, step)) for step in ROTATION]
        (work / "conf.md").write_text("a colleague's conf\n")
        assert (await decided(agent, rename))["error_code"] == "current_value_changed"
        assert (await decided(agent, fresh))["error_code"] == "current_value_changed"

        plan = await propose_plan(agent, as_call(work, ("move", "notes.md", "notes.old.md")))
        (work / "notes.md").write_text("a colleague's notes\n")
        assert (await decided(agent, plan))["state"] == "FAILED"
    assert sorted(each.name for each in work.iterdir()) == ["conf.md", "docs", "notes.md"]


async def test_a_write_that_was_approved_before_its_move_failed_is_held(desk, work):
    filled(work)
    async with serving(desk) as agent:
        rename = await agent.propose(*move(work / "conf.md", work / "missing/conf.md"))
        fresh = await agent.propose(*write(work / "conf.md", "new conf\n"))
        async with frozen(desk):
            for each in (rename, fresh):
                await agent.desk.approve(each)
        await reaches(agent, fresh, WAITS)
    assert (work / "conf.md").read_text() == START["conf.md"]


async def reaches(agent, status, state):
    for _ in range(200):
        if (await agent.settled(status))["state"] == state:
            return
        await asyncio.sleep(0.25)
    pytest.fail(f"the command did not reach {state}")


async def propose_plan(agent, tool_and_arguments):
    tool, arguments = tool_and_arguments
    calls = [{"tool": f"propose_{tool}", "arguments": arguments}]
    return await agent.settled(await agent.send("propose_plan", {"title": tool, "calls": calls}))


@pytest.mark.parametrize("planned", [0, 1])
async def test_a_plan_and_a_single_call_keep_their_order(desk, work, planned):
    filled(work)
    async with serving(desk) as agent:
        statuses = []
        for position, step in enumerate(ROTATION):
            call = as_call(work, step)
            statuses.append(await (propose_plan(agent, call) if position == planned else agent.propose(*call)))
        assert not (await decided(agent, statuses[1]))["done"]
        assert (await decided(agent, statuses[0]))["state"] == DONE
    assert (work / "conf.old.md").read_text() == START["conf.md"]
