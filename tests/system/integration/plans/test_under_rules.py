"""Plans that start without a signature, because approval rules cover their calls."""

import asyncio
import contextlib
import csv

import pytest

from execution.plans import gates
from tests.support.administration import issue
from tests.support.wrapping.rules import DONE, TEXT, WAITS, logged_in
from tests.system.integration.plans.conftest import Planner, call, items, planning
from tests.testbeds.tools_mcp import Upstream, tool


async def add_rule(desk, system, *options, name="job", count=9):
    key = str(next(desk.home.glob("operators/*.pem")))
    added = await desk.asks(
        "rule", "add", name, "--system", system, "--count", str(count), "--operator-key", key, *options
    )
    assert added.code == 0, added.stdout
    return added.document


async def used(desk):
    return {rule["name"]: rule["used"]["count"] for rule in (await desk.asks("rule", "ls")).document["rules"]}


@contextlib.asynccontextmanager
async def running(shelf, agent, *calls, at):
    """Yield the status of a plan while the call that adds `at` has not yet returned."""
    held = shelf.fault(f"hold-add-{at}")
    status = await agent.send("propose_plan", {"title": "Job", "calls": list(calls), "wait_seconds": 0})
    try:
        await shelf.until(lambda: f"add {at}" in shelf.effects())
        yield status
    finally:
        held.unlink()


async def test_each_call_counts_against_its_own_rule_and_the_history_names_no_person(shelf):
    assert (await add_rule(shelf.desk, "item", "--plans", name="items"))["plans"]
    await add_rule(shelf.desk, "mail", "--plans", name="mails")
    async with planning(shelf.desk, "--allow-rules") as agent:
        status = await agent.plan(*items("ab"), call("mail", name="m"))
    assert status["state"] == DONE
    assert status["approval"]["rule"] == "items, mails"
    assert shelf.effects() == ["add a", "add b", "send m"]
    assert await used(shelf.desk) == {"items": 2, "mails": 1}

    exported = (await shelf.desk.asks("history", "--csv", as_json=False)).stdout
    entries = list(csv.DictReader(exported.lstrip("\ufeff").splitlines()))
    changes = [each["approved_by"] for each in entries if each["event"] == "changed"]
    assert changes == ["rule items", "rule items", "rule mails"]
    approvals = [each["approved_by"] for each in entries if each["event"] == "approved"]
    assert approvals == ["rule:items", "rule:items", "rule:mails"]
    assert (await shelf.desk.asks("verify")).code == 0


SECOND_USES_FIRST = [*items("a"), call("item", name="b", after=1, use=[{"call": 1, "from": "/id", "into": "/after"}])]


@pytest.mark.parametrize(
    ("rule", "token", "calls", "cause"),
    [
        ((), ("--allow-rules",), items("ab"), "does not cover plans (--plans)"),
        (("--where", "name=a"), ("--allow-rules",), items("ab"), "Call 2: "),
        (("--plans",), (), items("ab"), "The token does not allow approval rules"),
        (("--plans", "--where", "name=a"), ("--allow-rules",), items("ab"), "this value of name"),
        (("--plans",), ("--allow-rules",), [*items("a"), call("mail", name="m")], "Call 2: No approval rule"),
        (("--plans",), ("--allow-rules",), items("abc"), "Call 3: "),
        (("--plans",), ("--allow-rules",), SECOND_USES_FIRST, "a value from an earlier result"),
    ],
)
async def test_a_plan_waits_unless_rules_cover_every_call(shelf, rule, token, calls, cause):
    await add_rule(shelf.desk, "item", *rule, count=2)
    async with planning(shelf.desk, *token) as agent:
        status = await agent.plan(*calls)
        assert status["state"] == WAITS
        assert cause in status["approval"]["why_manual"]
        assert shelf.effects() == []
        await shelf.desk.approve(status)
        assert (await agent.ended(status))["state"] == DONE
    assert await used(shelf.desk) == {"job": 0}


async def test_the_budget_of_amounts_covers_the_sum_of_the_calls(shelf):
    await add_rule(shelf.desk, "item", "--plans", "--amount", "after", "--total", "10")
    async with planning(shelf.desk, "--allow-rules") as agent:
        too_much = await agent.plan(call("item", name="a", after=6), call("item", name="b", after=5))
        enough = await agent.plan(call("item", name="c", after=6), call("item", name="d", after=4))
    assert "too little of its budget" in too_much["approval"]["why_manual"]
    assert enough["state"] == DONE
    assert shelf.effects() == ["add c", "add d"]


async def test_a_high_risk_plan_waits(shelf):
    await add_rule(shelf.desk, "item", "--plans")
    shelf.desk.rewrite("[intent.item]\n", '[intent.item]\nrisk = "high"\n')
    for name in ("anna", "ben"):
        section = f'[operator.{name}]\nkey = "{shelf.desk.staffed(name)}"\nroles = ["approve"]\n'
        shelf.desk.settings.write_text(shelf.desk.settings.read_text() + section)
    async with planning(shelf.desk, "--allow-rules", "--operator", "olivia") as agent:
        assert "high-risk" in (await agent.plan(*items("ab")))["approval"]["why_manual"]
    assert shelf.effects() == []


async def test_a_failure_undoes_nothing_and_an_undo_needs_a_person(shelf):
    await add_rule(shelf.desk, "item", "--plans")
    shelf.fault("reject-add-b")
    async with planning(shelf.desk, "--allow-rules") as agent:
        status = await agent.plan(*items("abc"))
        assert status["state"] == "PARTLY_DONE"
        assert status["calls"] == {"DONE": "1", "FAILED": "2", "NOT_RUN": "3"}
        assert "nothing was rolled back" in status["say_to_user"]
        undo = await agent.settled(await agent.send("propose_undo", {"command_id": status["command_id"]}))
        assert undo["state"] == WAITS
        assert shelf.effects() == ["add a"]
        await shelf.desk.approve(undo)
        await agent.ended(undo)
    assert shelf.effects() == ["add a", "remove a"]


async def test_a_signed_plan_is_still_rolled_back_where_a_rule_covers_some_calls(shelf):
    await add_rule(shelf.desk, "item", "--plans", "--where", "name=a")
    shelf.fault("reject-add-b")
    async with planning(shelf.desk, "--allow-rules") as agent:
        assert (await agent.run_plan(*items("ab")))["state"] == "FAILED"
    assert shelf.effects() == ["add a", "remove a"]


@pytest.mark.parametrize("verb", ["cancel", "reject", "revoke", "withdraw"])
async def test_stopping_the_plan_keeps_its_finished_calls(shelf, verb):
    await add_rule(shelf.desk, "item", "--plans")
    async with planning(shelf.desk, "--allow-rules") as agent:
        async with running(shelf, agent, *items("abc"), at="b") as status:
            if verb == "withdraw":
                await agent.send("propose_undo", {"command_id": status["command_id"], "wait_seconds": 0})
            else:
                target = ("agent", "writer", "--reason", "test") if verb == "revoke" else (status["command_id"],)
                said = (await shelf.desk.asks(verb, *target, as_json=False)).stdout
                assert " stay " in " ".join(said.split())
        ended = await shelf.ended(status)
    assert ended["state"] == "PARTLY_DONE"
    assert ended["calls"] == {"DONE": "1-2", "NOT_RUN": "3"}
    assert shelf.effects() == ["add a", "add b"]


async def test_the_console_says_that_a_cancellation_undoes_nothing(shelf):
    await add_rule(shelf.desk, "item", "--plans")
    async with (
        planning(shelf.desk, "--allow-rules") as agent,
        running(shelf, agent, *items("ab"), at="a") as status,
        logged_in(shelf.desk) as visitor,
    ):
        page = await visitor.get(f"/commands/{status['command_id']}")
        assert "finished calls stay" in page.text
        asked = await visitor.submit(page, "/acts", verb="cancel", subject=status["command_id"], reason="stop")
        confirmation = await visitor.get(asked.json()["go"])
    assert "finished calls stay until you undo them" in confirmation.text


@pytest.mark.parametrize("cause", ["revoked", "budget", "withdrawn"])
async def test_a_call_that_no_rule_approves_any_longer_waits_for_a_person(shelf, cause):
    await add_rule(shelf.desk, "item", "--plans", count=2)
    async with planning(shelf.desk, "--allow-rules") as agent:
        async with running(shelf, agent, *items("ab"), at="a") as status:
            if cause == "revoked":
                await shelf.operator("rule", "revoke", "job")
            elif cause == "withdrawn":
                await shelf.operator("unapprove", status["command_id"])
            else:
                await agent.send("propose_item", {"name": "single", "wait_seconds": 0})
                await shelf.until(lambda: "add single" in shelf.effects())
        waiting = await agent.ended(status, or_state=WAITS)
        assert waiting["calls"] == {"DONE": "1", "WAITING": "2"}
        assert "add b" not in shelf.effects()
        second = (await shelf.desk.asks("status", status["command_id"])).document["plan"][1]["command_id"]
        await shelf.desk.approve({"state": WAITS, "command_id": second})
        assert (await agent.ended(status))["state"] == DONE
    assert shelf.effects().count("add b") == 1


async def test_after_a_rejection_no_plan_with_that_call_starts(shelf):
    async with planning(shelf.desk, "--allow-rules") as agent:
        await shelf.operator("reject", (await agent.plan(*items("ab")))["command_id"])
        await add_rule(shelf.desk, "item", "--plans")
        again = await agent.plan(*items("cb"))
        assert "rejected" in again["approval"]["why_manual"]
        assert (await agent.plan(*items("de")))["state"] == DONE
    assert shelf.effects() == ["add d", "add e"]


async def test_a_cancelled_plan_does_not_start_when_it_is_repeated(shelf):
    async with planning(shelf.desk, "--allow-rules") as agent:
        first = await agent.plan(*items("ab"))
        await shelf.operator("cancel", first["command_id"])
        await agent.ended(first)
        await add_rule(shelf.desk, "item", "--plans", "--repeats")
        again = await agent.plan(*items("ab"), repeat_of=first["command_id"])
    assert "an operator stopped" in again["approval"]["why_manual"]
    assert shelf.effects() == []


@pytest.mark.parametrize(
    ("rule", "token", "state"),
    [((), ("--repeat",), WAITS), (("--repeats",), (), WAITS), (("--repeats",), ("--repeat",), DONE)],
)
async def test_a_call_that_failed_before_needs_both_rights_to_repeat(shelf, rule, token, state):
    await add_rule(shelf.desk, "item", "--plans", *rule)
    await issue(shelf.desk, "--intent", "item", "--allow-rules", "--uses", "9", *token)
    async with shelf.desk.serving(token=False) as served:
        agent = Planner(shelf.desk, served.send, served.tools)
        fault = shelf.fault("reject-add-a")
        assert (await agent.ended(await agent.send("propose_item", {"name": "a"})))["state"] == "FAILED"
        fault.unlink()
        assert (await agent.plan(*items("ab")))["state"] == state


async def test_the_undo_of_an_agents_work_takes_the_calls_one_by_one(shelf):
    await add_rule(shelf.desk, "item", "--plans", name="items")
    await add_rule(shelf.desk, "mail", "--plans", name="mails")
    async with planning(shelf.desk, "--allow-rules") as agent:
        kept = await agent.plan(*items("kl"))
        await agent.plan(*items("a"), call("mail", name="m"))
        undo = await shelf.desk.asks("undo", "--agent", "writer", "--since", "1h", "--except", kept["command_id"])
        await shelf.desk.approve(await agent.settled(undo.document))
        await shelf.ended(undo.document)
    assert shelf.effects() == ["add k", "add l", "add a", "send m", "remove a"]


@pytest.fixture
def browser(desk, tmp_path):
    made = Upstream(tmp_path / "server", *(tool(name, {"text": TEXT}) for name in ("reload", "click", "save")))
    desk.modes("web", command=made.command)
    for name in ("reload", "click"):
        desk.edit("web", name, run_each_time=True)
    return made


def sent(upstream):
    return [each["name"] for each in upstream.received()]


async def test_a_plan_of_calls_that_run_each_time_runs_again_without_a_right_to_repeat(desk, browser):
    await add_rule(desk, "web", "--plans")
    await issue(desk, "--intent", "web", "--allow-rules", "--uses", "20")
    calls = [call("web_reload"), call("web_click", text="a"), call("web_reload")]
    async with desk.serving(token=False) as served:
        agent = Planner(desk, served.send, served.tools)
        runs = [await agent.plan(*calls) for _ in range(3)]
    assert [each["state"] for each in runs] == [DONE] * 3
    assert len({each["command_id"] for each in runs}) == 3
    assert sent(browser) == ["reload", "click", "reload"] * 3


async def test_a_retry_gets_the_result_that_was_not_delivered(desk, browser):
    calls = [call("web_reload"), call("web_click", text="a")]
    async with planning(desk) as agent:
        first = await agent.plan(*calls)
        assert (await agent.plan(*calls))["command_id"] == first["command_id"]
        await desk.approve(first)
        assert (await desk.asks("watch", first["command_id"])).code == 0
        retried = await agent.plan(*calls)
        assert (retried["command_id"], retried["state"]) == (first["command_id"], DONE)
        second = await agent.plan(*calls)
        assert second["state"] == WAITS
        assert (await agent.plan(*calls))["command_id"] == second["command_id"]
    assert sent(browser) == ["reload", "click"]


@pytest.mark.parametrize(("last", "options"), [("save", {}), ("click", {"request_id": "ticket-1"})])
async def test_other_plans_and_requests_run_once(desk, browser, last, options):
    calls = [call("web_reload"), call(f"web_{last}", text="a")]
    async with planning(desk) as agent:
        first = await agent.run_plan(*calls, **options)
        assert (await agent.plan(*calls, **options))["command_id"] == first["command_id"]
    assert sent(browser) == ["reload", last]


async def test_the_same_call_twice_in_a_plan_is_a_repeat(desk, browser):
    await add_rule(desk, "web", "--plans")
    async with planning(desk, "--allow-rules") as agent:
        status = await agent.plan(call("web_save", text="a"), call("web_save", text="a"))
    assert "(--repeats)" in status["approval"]["why_manual"]
    assert sent(browser) == []


@pytest.mark.parametrize(("term", "state"), [((), WAITS), (("--request-ids",), DONE)])
async def test_the_same_values_under_a_new_request_id_need_their_term(desk, browser, term, state):
    await add_rule(desk, "web", "--plans", *term)
    async with planning(desk, "--allow-rules") as agent:
        assert (await agent.propose("web_save", {"text": "a"}, request_id="ticket-1"))["state"] == DONE
        status = await agent.plan(call("web_save", text="a"), call("web_save", text="b"), request_id="ticket-2")
    assert status["state"] == state


async def test_a_call_waits_if_another_request_has_sent_its_values_since_the_start(desk, browser):
    await add_rule(desk, "web", "--plans")
    async with planning(desk, "--allow-rules") as agent:
        with before_call(2, lambda: agent.propose("web_save", {"text": "b"}, request_id="ticket-1")):
            status = await agent.plan(call("web_save", text="a"), call("web_save", text="b"), request_id="ticket-2")
    assert status["calls"] == {"DONE": "1", "WAITING": "2"}
    assert sent(browser) == ["save", "save"]


@pytest.mark.services
async def test_calls_on_real_files_build_on_each_other_inside_the_rules_folder(desk, notes):
    await desk.wrapped("files", "--profile", command=notes.server)
    (notes.folder / "job").mkdir()
    await add_rule(desk, "files", "--plans", "--under", f"{notes.folder}/job/")
    async with planning(desk, "--allow-rules") as agent:
        status = await agent.plan(
            notes.mkdir("job/new"),
            notes.write("job/new/x.md", "one\n"),
            notes.edit("job/new/x.md", "one", "two"),
            notes.move("job/new/x.md", "job/y.md"),
            notes.edit("job/y.md", "two", "three"),
        )
        assert status["state"] == DONE, status
        outside = await agent.plan(notes.write("job/z.md", "z\n"), notes.write("c.md", "c\n"))
    assert outside["state"] == WAITS
    assert notes.files() == {"a.md": "first\n", "b.md": "second\n", "job/y.md": "three\n"}


@pytest.mark.services
@pytest.mark.parametrize("is_read_by_agent", [False, True])
async def test_no_call_overwrites_an_edit_made_after_the_plans_preview(desk, notes, is_read_by_agent):
    await desk.wrapped("files", "--profile", command=notes.server)
    await add_rule(desk, "files", "--plans", "--under", f"{notes.folder}/")
    async with planning(desk, "--allow-rules") as agent:
        if is_read_by_agent:
            await agent.read("files_read_text_file", path=str(notes.folder / "b.md"))
        calls = [notes.write("a.md", "one\n"), notes.write("b.md", "two\n")]
        with before_call(2, lambda: asyncio.to_thread((notes.folder / "b.md").write_text, "edited\n")):
            status = await agent.plan(*calls)
    assert status["state"] == "PARTLY_DONE"
    assert status["error_code"] == ("changed_since_read" if is_read_by_agent else "changed_since_preview")
    assert notes.files() == {"a.md": "one\n", "b.md": "edited\n"}


@contextlib.contextmanager
def before_call(position, interfere):
    """Await `interfere` when the plan is about to admit that call."""
    admit = gates._admit

    async def interfere_and_admit(drive, now, link):
        if link.position == position:
            await interfere()
        return await admit(drive, now, link)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(gates, "_admit", interfere_and_admit)
        yield
