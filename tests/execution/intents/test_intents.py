"""Intents written with the public API, run on the real engine with default settings. Effects are counted outside."""

import asyncio
import json
import subprocess
import sys
import threading
from dataclasses import replace
from datetime import date
from decimal import Decimal
from typing import Annotated

import pytest
from pydantic import AfterValidator, BaseModel, Field, SecretStr, ValidationError, create_model
from sqlalchemy import text

import remit
from execution.admin.operations import Operations
from execution.catalog import Place
from execution.intents.compiler import compile_intent
from remit import Check, Effect, Step
from remit.testing import Harness, IntakeRefused
from tests.support.intents.python import HOLD, PAY, Refund, Shop, find, intent, write


def raising(error):
    def function(ctx):
        raise error

    return function


DECLINED = replace(PAY, action=raising(remit.Rejected("card_expired")))
NOTIFY = Step("notify", write)


@pytest.fixture
def shop():
    return Shop()


async def test_nothing_is_written_before_approval_and_a_duplicate_is_one_command(shop):
    async with Harness(intent(HOLD, PAY, NOTIFY), client=shop) as h:
        command = await h.propose()
        assert ((await h.settle(command)).state, shop) == ("AWAITING_APPROVAL", [])
        out = await h.approve(command)
        assert await h.run(cents=5) == out
        assert (out.state, out.verified, shop.effects) == ("SUCCESS", True, ["hold", "pay", "notify"])
        assert "s3cret" not in repr(await h.saga(command))
        assert await h.audit() == []
        del shop[1]
        assert await h.audit() == ["effect_vanished"]


@pytest.mark.parametrize("fault", ["lose_response", "crash_after"])
@pytest.mark.parametrize(("pay", "last", "state"), [(PAY, "pay", "SUCCESS"), (DECLINED, "undo_hold", "COMPENSATED")])
async def test_a_lost_response_is_resolved_by_the_lookup(shop, fault, pay, last, state):
    async with Harness(intent(HOLD, pay), client=shop) as h:
        getattr(h, fault)("hold")
        getattr(h, fault)(last)
        out = await h.run()
        assert (out.state, out.reviews, shop.effects, await h.audit()) == (state, (), ["hold", last], [])


@pytest.mark.parametrize("fault", ["lose_request", "crash_before"])
async def test_without_time_bounds_only_an_operator_can_resend(shop, fault):
    async with Harness(intent(HOLD, PAY), client=shop) as h:
        getattr(h, fault)("pay")
        out = await h.run()
        assert (out.state, out.error, shop.effects) == ("NEEDS_REVIEW", "quiescence_unknown", ["hold"])
        assert ((await h.rule(out.command_id, "absent")).state, shop.effects) == ("SUCCESS", ["hold", "pay"])


async def test_a_bounded_step_is_resent_after_its_bound_and_compensated_once(shop):
    async with Harness(intent(replace(HOLD, max_run_s=600), DECLINED), client=shop) as h:
        h.lose_request("hold")
        out = await h.run()
        first, second, *_ = sorted(attempt.fenced_at_ms for attempt in (await h.saga(out.command_id)).attempts)
    assert second - first > 620_000
    assert (out.state, out.error, out.reviews) == ("COMPENSATED", "card_expired", ())
    assert shop.effects == ["hold", "undo_hold"]


async def test_a_pivot_without_a_lookup_is_accepted_and_sent_at_most_once(shop):
    async with Harness(intent(Step("pay", write, max_run_s=1)), client=shop) as h:
        out = await h.run()
        assert (out.state, out.verified) == ("SUCCESS", False)
        h.lose_response("pay")
        out = await h.run(order="o-2")
        assert out.state == "NEEDS_REVIEW"
        out = await h.rule(out.command_id, "present")
    assert (out.state, out.verified, len(shop)) == ("SUCCESS", False, 2)


@pytest.mark.parametrize(("lookup", "fault", "sent"), [(None, "lose_response", 2), (find, "lose_request", 1)])
async def test_an_idempotent_step_is_resent_with_the_same_key(shop, lookup, fault, sent):
    async with Harness(intent(Step("pay", write, lookup=lookup, idempotent=True)), client=shop) as h:
        getattr(h, fault)("pay")
        out = await h.run()
    assert (out.state, out.reviews, len(shop), len({row["key"] for row in shop})) == ("SUCCESS", (), sent, 1)


@pytest.mark.parametrize("error", [ConnectionRefusedError("s3cret"), SystemExit("s3cret"), StopIteration("s3cret")])
async def test_an_undeclared_exception_is_an_unknown_outcome(shop, caplog, error):
    async with Harness(intent(HOLD, Step("pay", raising(error))), client=shop) as h:
        out = await h.run()
    assert (out.state, shop.effects) == ("NEEDS_REVIEW", ["hold"])
    assert f"{type(error).__name__} at {__file__}" in caplog.text
    assert "s3cret" not in caplog.text


@pytest.mark.parametrize("value", [{}, {"data": []}, 0, "", iter([]), [None]])
async def test_an_ambiguous_lookup_result_is_neither_present_nor_absent(shop, value):
    async with Harness(intent(replace(PAY, lookup=lambda ctx: value)), client=shop) as h:
        out = await h.run()
    assert (out.state, out.error, shop) == ("FAILED", "lookup_result_invalid", [])


@pytest.mark.parametrize(("lost", "max_run_s"), [(False, None), (True, 1), (True, None)])
async def test_not_found_is_inconclusive_within_the_declared_lag(shop, lost, max_run_s):
    async def lagging(ctx):
        return await find(ctx) if h.clock.now_ms() > ctx.accepted_at_ms + 890_000 else None

    async with Harness(intent(Step("pay", write, lookup=lagging, lag_s=900, max_run_s=max_run_s)), client=shop) as h:
        if lost:
            h.lose_response("pay")
        out = await h.run()
    assert (out.state, out.verified, shop.effects) == ("SUCCESS", True, ["pay"])


async def test_a_call_that_outlives_its_timeout_is_not_resent_while_it_runs(shop):
    release, threads = threading.Event(), []

    def hanging(ctx):
        threads.append(threading.current_thread())
        release.wait(60)
        return write(ctx)

    async with Harness(intent(replace(PAY, action=hanging, timeout_s=0.01, max_run_s=1)), client=shop) as h:
        out = await h.run()
        assert (await h.rule(out.command_id, "absent")).error == "action_still_running"
        release.set()
        await asyncio.to_thread(threads[0].join)
        assert ((await h.rule(out.command_id, "present")).state, len(threads), len(shop)) == ("SUCCESS", 1, 1)


async def test_an_unavailable_system_is_retried_beyond_the_attempt_limit(shop):
    def busy(ctx):
        if ctx.attempt < 6:
            raise remit.Unavailable(retry_after_s=30)
        return write(ctx)

    async with Harness(intent(Step("pay", busy)), client=shop) as h:
        assert ((await h.run()).state, shop.effects) == ("SUCCESS", ["pay"])


@pytest.mark.parametrize(
    ("check", "state", "effects"),
    [
        (Check("not_paid", lambda ctx: None), "FAILED", []),
        (Check("not_paid", lambda ctx: "unpaid"), "NEEDS_REVIEW", []),
        (Check("not_paid", lambda ctx: not ctx.client), "COMPENSATED", ["hold", "undo_hold"]),
        (Check("not_paid", lambda ctx: remit.Result(str(len(ctx.client)))), "COMPENSATED", ["hold", "undo_hold"]),
        (Check("not_paid", lambda ctx: not ctx.client, until="hold"), "SUCCESS", ["hold", "pay", "notify"]),
        (Check("not_paid", lambda ctx: len(ctx.client) < 2), "SUCCESS", ["hold", "pay", "notify"]),
    ],
)
async def test_checks_run_first_and_before_each_write_up_to_the_pivot(shop, check, state, effects):
    async with Harness(intent(HOLD, PAY, NOTIFY, checks=[check]), client=shop) as h:
        assert ((await h.run()).state, shop.effects) == (state, effects)


async def test_an_operator_can_repeat_a_failed_check_but_not_waive_it(shop):
    paid = False
    check = Check("not_paid", lambda ctx: paid and remit.Result("payment"), on_failure="review")
    async with Harness(intent(PAY, checks=[check]), client=shop) as h:
        command = (await h.run()).command_id
        assert (await h.rule(command, "continue")).state == "NEEDS_REVIEW"
        paid = True
        await h.rule(command, "continue")
        assert ((await h.approve(command)).state, shop.effects) == ("SUCCESS", ["pay"])


async def test_earlier_results_reach_later_steps_and_check_results_reach_the_approver(shop):
    def pay(ctx):
        return remit.Result(ctx.results["hold"].id, data=ctx.results["no_order"].data)

    data = {"lines": [{"price": 1.5}]}
    check = Check("no_order", lambda ctx: remit.Result("o", data=data))
    skipped = replace(HOLD, name="extra", when=lambda args: args.cents > 5)
    async with Harness(intent(skipped, HOLD, Step("pay", pay), checks=[check]), client=shop) as h:
        out = await h.run()
        subject = json.loads((await h.saga(out.command_id)).approvals[0].subject)
    assert out.results["pay"] == remit.Result("1", data=data)
    assert (subject["facts"]["no_order"]["data"], subject["arguments"]) == (data, {"order": "o-1", "cents": 5})
    assert [step["name"] for step in subject["steps"]] == ["hold", "pay"]


async def test_an_approval_withdrawn_after_the_first_write_stops_the_next(shop):
    async def hold(ctx):
        await Operations(h.store, h.clock).unapprove(ctx.command_id, operator="operator:tester", reason="wait")
        return write(ctx)

    async with Harness(intent(replace(HOLD, action=hold), replace(HOLD, name="more"), PAY), client=shop) as h:
        out = await h.run()
        assert (out.state, shop.effects) == ("AWAITING_APPROVAL", ["hold"])
        assert ((await h.approve(out.command_id)).state, shop.effects) == ("SUCCESS", ["hold", "more", "pay"])


@pytest.mark.parametrize("first", [HOLD, PAY])
async def test_arguments_changed_in_the_journal_after_approval_are_not_sent(shop, first):
    async def edit(seconds):
        sql = text("UPDATE commands SET params = replace(params, '1234567', '7654321')")
        await h.store.transact(lambda conn: conn.execute(sql))

    async with Harness(intent(first, replace(PAY, name="next")), client=shop, on_wait=edit) as h:
        h.crash_after(first.name)
        out = await h.run(cents=1234567)
    assert (out.state, shop.effects) == ("AWAITING_APPROVAL" if first is HOLD else "NEEDS_REVIEW", [first.name])


async def test_a_revision_corrects_a_proposal_but_cannot_repeat_a_success(shop):
    async with Harness(intent(Step("pay", write)), client=shop) as h:
        await h.cancel(await h.propose())
        with pytest.raises(IntakeRefused, match="idempotency_conflict"):
            await h.propose(cents=6)
        assert (await h.run(cents=6, revision=2)).state == "SUCCESS"
        with pytest.raises(IntakeRefused, match="already_done"):
            await h.propose(cents=6, revision=3)
        with pytest.raises(ValidationError):
            await h.propose(cent=6)


async def test_different_keys_never_share_a_command(shop):
    keys = ["ch_ab", "ch_AB", "ch/ab", "ch ab", "*", "..", "订单", "x" * 500, "x" * 501]
    async with Harness(intent(PAY), client=shop) as h:
        commands = [await h.propose(order=key) for key in keys]
        commands.append(await h.propose(order=(await h.saga(commands[1])).root.object_id))
    assert len(set(commands)) == len(keys) + 1


async def test_steps_get_typed_arguments_exactly_as_approved(shop):
    class Rich(Refund):
        amount: Decimal
        day: date = Field(alias="from")
        tags: set[str]
        note: str = Field(default="", min_length=1)
        pin: SecretStr | None = None
        doubled: Annotated[int, AfterValidator(lambda value: value * 2)] = 0

    given = {"amount": "1.10", "from": "2030-01-02", "tags": list("edcba")}
    async with Harness(intent(Step("pay", lambda ctx: shop.append(ctx.args)), arguments=Rich)) as h:
        out = await h.run(**given)
        assert '["a","b","c","d","e"]' in (await h.saga(out.command_id)).root.params
        with pytest.raises(IntakeRefused, match="invalid_arguments"):
            await h.propose(**given, order="o-2", doubled=1)
        with pytest.raises(IntakeRefused, match="invalid_arguments"):
            await h.propose(**given, order="o-2", pin="1234")
    assert shop == [Rich(**given)]


async def test_an_unfinished_command_finishes_on_its_own_version(shop):
    old = intent(PAY)
    async with Harness(old, client=shop) as h:
        command = await h.propose()
        h.restart(intent(HOLD, PAY))
        with pytest.raises(LookupError, match="older"):
            await h.settle(command)
        wider = create_model("Wider", __base__=Refund, note=(str, ""), tags=(list[str], Field(default_factory=list)))
        h.restart(intent(HOLD, PAY, arguments=wider, version=2, older=[old]))
        assert ((await h.run()).command_id, shop.effects) == (command, ["pay"])
        await h.run(order="o-2")
    assert shop.effects == ["pay", "hold", "pay"]


class Settings(BaseModel):
    url: str = "a"
    api_key: remit.Secret


async def test_the_client_follows_a_rotated_secret_and_is_closed():
    secrets, closed = ["one"], []

    class Client(str):
        def close(self):
            closed.append(self)

    rotating = intent(Step("pay", lambda ctx: ctx.client), connect=lambda settings: Client(settings.api_key.get()))
    async with Harness(rotating, Settings(api_key=remit.Secret(lambda: secrets[-1]))) as h:
        assert (await h.run()).results["pay"].id == "one"
        secrets.append("two")
        assert (await h.run(order="o-2")).results["pay"].id == "two"
    assert sorted(closed) == ["one", "two"]


def test_the_policy_hash_covers_settings_but_reads_no_secret():
    places = {
        name: Place(settings=Settings(url=name[0], api_key=remit.Secret(pytest.fail))) for name in ("a", "a2", "b")
    }
    a, a2, b = (compile_intent(intent(PAY), places).policy({"place": name}) for name in places)
    assert a == a2 != b


@pytest.mark.parametrize(
    ("build", "message"),
    [
        (lambda: intent(PAY, HOLD), "cannot follow"),
        (lambda: intent(NOTIFY, replace(PAY, effect=Effect.PIVOT)), "cannot follow"),
        (lambda: intent(PAY, PAY), "already used"),
        (lambda: intent(), "needs a list"),
        (lambda: intent(PAY, key="nope"), "order, cents"),
        (lambda: intent(replace(PAY, when=bool)), "always runs"),
        (lambda: intent(PAY, older=[intent(PAY)]), "different version"),
        (lambda: intent(PAY, arguments=create_model("A", __base__=Refund, preview=(str, ""))), "Rename"),
        (lambda: Step("pay", write, compensation=write), "remit.Compensation"),
        (lambda: Step("pay", write, effect=Effect.COMPENSABLE), "need a compensation"),
    ],
)
def test_an_invalid_intent_is_refused_with_the_fix(build, message):
    with pytest.raises(remit.DefinitionError, match=message):
        build()


def test_the_package_is_lazy_and_every_name_is_documented():
    code = "import remit, sys; sys.exit(bool({'pydantic', 'execution'} & set(sys.modules)))"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
    assert all(getattr(remit, name).__doc__ for name in remit.__all__)


@pytest.mark.parametrize("lost", [False, True])
async def test_an_echoed_secret_is_not_stored(shop, lost):
    settings = create_model("Settings", api_key=(remit.Secret, ...), unset=(remit.Secret | None, None))
    echo = remit.Result("7", url="/7?key=Live%2DKey-1", data={"sent": ["Live-Key-1"], "cents": 5})
    hold = replace(HOLD, action=lambda ctx: write(ctx) and echo, lookup=lambda ctx: echo if shop else None)
    pay = replace(PAY, action=raising(remit.Rejected("bad.Live-Key-1")))
    refund = intent(hold, pay, settings=settings, checks=[Check("paid", lambda ctx: echo, message="Not paid.")])
    async with Harness(refund, settings(api_key=remit.Secret("Live-Key-1")), client=shop) as h:
        if lost:
            h.lose_response("hold")
        out = await h.run()
        assert "key-1" not in repr(await h.saga(out.command_id)).lower()
    assert (out.state, out.error, shop.effects) == ("COMPENSATED", "code_redacted", ["hold", "undo_hold"])
    assert out.results["hold"] == remit.Result("7", data={"cents": 5})


async def test_absent_ruling_is_refused_for_an_acknowledged_write(shop):
    async with Harness(intent(HOLD, replace(PAY, action=lambda ctx: {"id": "dropped"})), client=shop) as h:
        command = (await h.run()).command_id
        await h.rule(command, "absent")
        assert [review.reason for review in (await h.saga(command)).reviews] == ["refused: receipt_on_record"]
        assert ((await h.rule(command, "abandon")).state, shop.effects) == ("COMPENSATED", ["hold", "undo_hold"])
