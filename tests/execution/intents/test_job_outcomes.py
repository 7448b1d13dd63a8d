"""Jobs that finish later, idempotency keys, outages, results and targets, with effects counted in the fake system."""

import base64
import math
from dataclasses import replace
from urllib.parse import quote

import pytest
from pydantic import BaseModel

import remit
from execution.catalog import Catalog
from remit.testing import Harness
from server.jobs.alerts.outages import outage_alerts

DAY_S = 86_400
SECRET = "sk_live/4eC39Hq+LyjW"


class Request(BaseModel):
    ref: str
    name: str = "flag"
    value: str = ""


class Settings(BaseModel):
    api_key: remit.Secret = remit.Secret(SECRET)


def intent_of(*steps, **options):
    return remit.Intent("job", summary="Run a job", arguments=Request, key="ref", steps=steps, **options)


class Jobs:
    def __init__(self):
        self.states, self.undone, self.hidden = [], [], 0

    async def start(self, ctx):
        self.states.append("running")
        return len(self.states)

    async def find(self, ctx):
        outcomes = {"running": remit.Pending(), "failed": remit.Failed(code="disk_full", message="No space left")}
        listed = self.states[: len(self.states) - self.hidden]
        return [outcomes.get(state, number) for number, state in enumerate(listed, start=1)]

    def intent(self, **options):
        reserve = remit.Step("reserve", lambda ctx: "r1", compensation=remit.Compensation(self.undone.append))
        return intent_of(reserve, remit.Step("run", self.start, lookup=self.find, max_run_s=5, **options))


@pytest.mark.parametrize("fault", [None, "lose_response", "crash_after", "lose_request"])
@pytest.mark.parametrize("ending", ["done", "failed"])
async def test_a_pending_job_is_awaited_and_started_once(fault, ending):
    jobs = Jobs()
    async with Harness(jobs.intent()) as harness:
        if fault:
            getattr(harness, fault)("run")
        command_id = (await harness.run(ref="a")).command_id
        status = await harness.status(command_id)
        assert (status.state, status.done, status.live, status.error_code) == ("RUNNING", False, False, None)
        assert "not completed yet" in status.say_to_user
        harness.clock.skip(2 * DAY_S)
        harness.restart()
        assert (await harness.settle(command_id)).state == "RUNNING"
        jobs.states[0] = ending
        outcome, status = await harness.settle(command_id), await harness.status(command_id)
        assert (jobs.states, outcome.reviews, await harness.audit()) == ([ending], (), [])
    if ending == "done":
        assert (outcome.state, status.live, jobs.undone) == ("SUCCESS", True, [])
    else:
        assert (outcome.state, outcome.error, len(jobs.undone)) == ("COMPENSATED", "disk_full", 1)
        assert [message.text for message in status.messages] == ["No space left"]


async def test_a_job_that_vanishes_after_it_was_pending_is_not_sent_again():
    jobs = Jobs()
    async with Harness(jobs.intent(idempotent=True)) as harness:
        harness.lose_response("run")
        command_id = (await harness.run(ref="a")).command_id
        jobs.hidden = 1
        assert (await harness.settle(command_id)).state == "NEEDS_REVIEW"
        jobs.hidden = 0
        assert (await harness.rule(command_id, "abandon")).state == "NEEDS_REVIEW"
    assert (jobs.states, jobs.undone) == (["running"], [])


async def test_an_earlier_failure_is_not_taken_for_the_result_of_a_retry():
    jobs = Jobs()

    async def catch_up(seconds):
        if len(jobs.states) == 2 and seconds > 0.1:
            jobs.hidden = 0

    async def start_unlisted(ctx):
        jobs.hidden = len(jobs.states)
        jobs.states.append("done" if jobs.states else "failed")

    jobs.start = start_unlisted
    async with Harness(jobs.intent(on_rejected="review"), on_wait=catch_up) as harness:
        outcome = await harness.run(ref="a")
        assert outcome.reviews == ("PERMANENT_FAILURE",)
        harness.lose_response("run")
        outcome = await harness.rule(outcome.command_id, "continue")
    assert (outcome.state, jobs.states) == ("SUCCESS", ["failed", "done"])


async def test_a_cancelled_command_waits_for_its_job_and_then_compensates_it():
    jobs = Jobs()
    run = remit.Step("run", jobs.start, lookup=jobs.find, compensation=remit.Compensation(jobs.undone.append))
    async with Harness(intent_of(run, remit.Step("finish", pytest.fail))) as harness:
        outcome = await harness.cancel((await harness.run(ref="a")).command_id)
        assert (outcome.state, jobs.undone) == ("RUNNING", [])
        jobs.states[0] = "done"
        assert ((await harness.settle(outcome.command_id)).state, len(jobs.undone)) == ("COMPENSATED", 1)


async def test_the_audit_finds_work_that_failed_after_it_had_succeeded():
    jobs = Jobs()
    async with Harness(jobs.intent()) as harness:
        command_id = (await harness.run(ref="a")).command_id
        jobs.states[0] = "done"
        await harness.settle(command_id)
        jobs.states[0] = "failed"
        assert await harness.audit() == ["effect_vanished"]


@pytest.mark.parametrize(
    ("options", "hours", "requests"),
    [({}, 22, 2), ({}, 23.5, 1), ({}, 26, 1), ({"key_lifetime_s": 600}, 1, 1), ({"key_lifetime_s": math.inf}, 23.5, 2)],
)
@pytest.mark.behaviour("key.lifetime")
async def test_request_is_resent_only_within_the_idempotency_key_lifetime(options, hours, requests):
    sent = []

    async def pay(ctx):
        sent.append(ctx.key)
        harness.clock.skip(hours * 3_600 * (len(sent) == 1))

    async with Harness(intent_of(remit.Step("pay", pay, idempotent=True, **options))) as harness:
        harness.crash_after("pay")
        outcome = await harness.settle((await harness.run(ref="a")).command_id)
    assert (len(sent), outcome.error) == (requests, None if requests == 2 else "idempotency_key_expired")


async def test_a_key_that_expires_while_the_resend_is_prepared_is_not_used():
    sent = []

    async def slow_check(ctx):
        harness.clock.skip(700 * len(sent))
        return True

    step = remit.Step("pay", sent.append, idempotent=True, key_lifetime_s=600)
    async with Harness(intent_of(step, checks=[remit.Check("slow", slow_check)])) as harness:
        harness.lose_response("pay")
        assert ((await harness.run(ref="a")).error, len(sent)) == ("idempotency_key_expired", 1)


async def test_the_review_names_the_check_that_blocks_a_resend():
    sent = []
    check = remit.Check("not_refundable", lambda ctx: not sent)
    async with Harness(intent_of(remit.Step("pay", sent.append, idempotent=True), checks=[check])) as harness:
        harness.lose_response("pay")
        outcome = await harness.run(ref="a")
        (review,) = (await harness.saga(outcome.command_id)).reviews
        assert (outcome.error, len(sent)) == ("resend_blocked", 1)
        assert "not_refundable" in review.facts
        assert (await harness.rule(outcome.command_id, "present")).state == "SUCCESS"


async def test_waiting_for_the_first_request_uses_no_attempts():
    times = []

    async def pay(ctx):
        times.append(harness.clock.now_ms())
        if ctx.is_resend and times[-1] < times[0] + 300_000:
            raise remit.InProgress
        return "re_1"

    async with Harness(intent_of(remit.Step("pay", pay, idempotent=True))) as harness:
        harness.lose_response("pay")
        outcome = await harness.run(ref="a")
    assert (outcome.state, outcome.reviews) == ("SUCCESS", ())
    assert 3 < len(times) < 40


@pytest.mark.parametrize("writes_before", [0, 1])
@pytest.mark.parametrize("failure", [remit.CannotTell(code="tool_error"), KeyError("items"), remit.Rejected("odd")])
async def test_command_waits_while_its_lookup_is_unavailable(failure, writes_before):
    sent, down = [], True

    async def find(ctx):
        if not down or len(sent) < writes_before:
            return bool(sent)
        if isinstance(failure, Exception):
            raise failure
        return failure

    async with Harness(intent_of(remit.Step("run", sent.append, lookup=find))) as harness:
        outcome = await harness.run(ref="a")
        assert (outcome.state, len(sent)) == ("RUNNING", writes_before)
        assert (await harness.status(outcome.command_id)).waiting_for.system == "job/test"
        for expected in (1, 0):
            assert len(await outage_alerts(harness.store, Catalog([]), harness.clock.now_ms())) == expected
            await harness.settle(outcome.command_id, within_s=120)
        down = False
        assert ((await harness.settle(outcome.command_id)).state, len(sent)) == ("SUCCESS", 1)


async def test_the_wait_for_a_lookup_ends_with_the_retry_window():
    step = remit.Step("run", pytest.fail, lookup=lambda ctx: remit.CannotTell(code="tool_error"))
    async with Harness(intent_of(step)) as harness:
        command_id = (await harness.run(ref="a")).command_id
        harness.clock.skip(DAY_S)
        assert (await harness.settle(command_id)).state == "FAILED"


@pytest.mark.parametrize("new_worker", [False, True])
async def test_later_writes_wait_for_a_probe_during_an_outage(new_worker):
    sent, down = [], True

    async def send(ctx):
        sent.append(ctx.args.ref)
        return remit.Lost(code="http_503") if down else None

    async with Harness(intent_of(remit.Step("send", send, probe=lambda ctx: not down))) as harness:
        commands = []
        for ref in "abcd":
            commands.append((await harness.run(ref=ref)).command_id)
            if new_worker:
                harness.restart()
        assert sent == ["a"]
        down = False
        states = [(await harness.settle(command_id)).state for command_id in commands]
    assert (states, sent) == (["NEEDS_REVIEW", *["SUCCESS"] * 3], list("abcd"))


async def status_after(action):
    async with Harness(intent_of(remit.Step("run", action), settings=Settings), settings=Settings()) as harness:
        return await harness.status((await harness.run(ref="a")).command_id)


@pytest.mark.parametrize("padding", [0, 980])
@pytest.mark.parametrize(
    "echo", [SECRET, quote(SECRET), SECRET.replace("/", "\\/"), base64.b64encode(SECRET.encode()).decode()]
)
async def test_system_refusal_text_is_truncated_and_redacted(echo, padding):
    def refuse(ctx):
        raise remit.Rejected("invalid", f"Bad\nkey {'.' * padding}{echo} \ud800{'x' * 100_000}")

    status = await status_after(refuse)
    (message,) = status.messages
    assert (message.code, message.text[:7], len(message.text)) == ("invalid", "Bad key", 1_000)
    assert echo[:7] not in message.text
    assert "Bad" not in status.say_to_user


async def test_an_unknown_outcome_keeps_the_systems_code():
    status = await status_after(lambda ctx: remit.Lost(code="error_in_response", system_code="channel_not_found"))
    assert (status.state, [each.code for each in status.messages]) == ("NEEDS_REVIEW", ["channel_not_found"])


async def test_results_and_outputs_are_returned_without_secrets():
    status = await status_after(lambda ctx: remit.Result("7", data={"number": 12}, output={"text": f"key {SECRET}"}))
    assert status.results == {"run": {"id": "7", "number": 12, "output": {"text": "key [redacted]"}}}
    assert (await status_after(lambda ctx: None)).results == {}


async def test_an_output_that_is_too_large_is_cut_and_the_step_succeeds():
    status = await status_after(lambda ctx: remit.Result("7", output="é" * 1_000_000))
    output = status.results["run"]["output"]
    assert status.state == "SUCCESS"
    assert output["truncated"]
    assert 65_000 < len(output["start"].encode()) <= 65_536


async def test_audit_does_not_report_a_later_command_on_the_same_target_as_drift():
    values = {}

    def holds(ctx):
        return values.get(ctx.args.name) == ctx.args.value

    step = remit.Step("set", lambda ctx: values.update({ctx.args.name: ctx.args.value}), lookup=holds)
    async with Harness(intent_of(step, target="name")) as harness:
        changes = [("other", "X"), ("flag", "A"), ("flag", "B")]
        outcomes = [await harness.run(ref=value, name=name, value=value) for name, value in changes]
        assert [(await harness.status(each.command_id)).live for each in outcomes] == [True, False, True]
        assert await harness.audit() == []
        values.clear()
        assert await harness.audit() == ["effect_vanished"] * 2


@pytest.mark.parametrize("erasable", [False, True])
async def test_changing_the_erasable_option_does_not_rerun_a_business_key(erasable):
    sent = []
    intent = intent_of(remit.Step("run", sent.append), erasable=erasable)
    async with Harness(intent) as harness:
        command_id = await harness.propose(ref="a", value="kept")
        harness.restart(replace(intent, erasable=not erasable))
        outcome = await harness.run(ref="a", value="kept")
    assert (outcome.command_id, [ctx.args.value for ctx in sent]) == (command_id, ["kept"])
