"""The declared provisioning intent against four HTTP services. Results are read from the services' data."""

import contextlib
import json

import pytest

from execution.core.events import FactType
from execution.core.states import Blocker
from execution.outcome_events.events import outcome_of
from execution.store.commands.journal import saga_chain
from execution.views.review_case import build_review_case
from remit import Secret
from remit.testing import Harness, IntakeRefused, OperationRefused
from server.intents.declared.loader import parse_declared_intent
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from server.simulation.sandbox.injection import FakeServer
from server.simulation.sandbox.provisioning import FakeProvisioningServices
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.wire import Response
from server.simulation.worlds.declared_provisioning import DECLARATION
from tests.support.intents.undoing_harness import look_up_review

APPLICATION = {"application_id": "app-1", "application_version": 1}
ACTIVATED = (["active"], ["active"], 1)
CANCELLED = (["cancelled"], [], 0)
CREATE, CANCEL, GRANT = "POST /records", "POST /records/rec-1/cancel", "POST /entitlements"
UNBOUNDED = ("max_run_s = 30", "")
NOT_READY = [
    ({"paid": False}, "not_paid"),
    ({"paid": "false"}, "not_paid"),
    ({"approved_version": 2}, "versions_differ"),
    ({"signed_version": None}, "versions_differ"),
    ({"material_version": 2}, "versions_differ"),
    ({"approved_version": 2, "signed_version": 2, "material_version": 2}, "versions_differ"),
    ({"id": "another"}, "application"),
]


class Company(FakeProvisioningServices):
    """`after` maps a request to what happens right after it. With `slow`, grants get a 500 but stay queued."""

    def __init__(self):
        super().__init__(lambda: self.remit.clock.now_ms() / 1000)
        self.servers, self.after, self.writes, self.queued, self.slow = {}, {}, [], [], False

    def serve(self, service):
        def answer(request, at):
            if self.slow and request.line == GRANT:
                self.queued.append(request)
                return Response(status=500, body=b"")
            if request.method == "POST":
                self.writes.append(request.line)
            response = service.answer(request, at)
            self.after.pop(request.line, lambda: None)()
            return response

        self.servers[service] = FakeServer(answer)
        return self.servers[service]

    def fault(self, service, match, kind, **options):
        self.servers[service].faults.arm(ArmedFault(match=match, kind=FaultKind(kind), **options))

    def repair(self, service):
        service.refusal = None
        self.servers[service].faults.clear()

    def land_slow_grant(self):
        assert self.entitlements.answer(self.queued[0], RequestFaults()).status == 201

    def data(self):
        records, grants = ([row["status"] for row in each.rows] for each in (self.erp, self.entitlements))
        return records, grants, len(self.notices.rows)

    async def events(self, command):
        return await self.remit.store.hot(lambda conn: saga_chain(conn, command))

    async def looked_up(self, command):
        (review,) = (each for each in (await self.remit.saga(command)).reviews if each.closed_at_ms is None)
        return await look_up_review(self.remit, review)

    async def shown_in_review(self, command):
        saga = await self.remit.saga(command)
        (review,) = (each for each in saga.reviews if each.closed_at_ms is None)
        case = build_review_case(saga, review, await self.events(command), None, self.remit.clock.now_ms())
        return {record.system: record.verdict for record in case.records if record.step in ("RECORD", "ENTITLE")}


@contextlib.asynccontextmanager
async def running(edit=("", "")):
    intent, company, settings = parse_declared_intent(DECLARATION.read_text().replace(*edit)), Company(), {}
    async with contextlib.AsyncExitStack() as stack:
        for name, service in company.by_name.items():
            server = await stack.enter_async_context(company.serve(service))
            settings |= {f"{name}_url": server.url, f"{name}_token": Secret(service.token)}
        company.remit = await stack.enter_async_context(Harness(intent, intent.settings(**settings)))
        company.application = company.crm.apply("app-1")
        yield company


async def test_customer_notice_is_sent_after_the_record_and_the_entitlement():
    async with running() as c:
        command = await c.remit.propose(**APPLICATION)
        assert ((await c.remit.settle(command)).state, c.writes) == ("AWAITING_APPROVAL", [])
        done = await c.remit.approve(command)
        assert (done.state, done.verified, c.data()) == ("SUCCESS", True, ACTIVATED)
        assert c.entitlements.find(record="rec-1", application="app-1", customer="customer-1", product="fibre-500")
        assert c.notices.find(customer="customer-1", text="Your fibre-500 is ready.")
        assert (await c.remit.run(**APPLICATION)).command_id == command
        assert (c.writes, await c.remit.audit()) == ([CREATE, GRANT, "POST /notices"], [])


@pytest.mark.parametrize("kind", ["status_before", "drop_before", "drop_after"])
async def test_failed_notice_is_retried_alone(kind):
    async with running() as c:
        c.fault(c.notices, "POST", kind, left=4)
        assert ((await c.remit.run(**APPLICATION)).state, c.data()) == ("SUCCESS", ACTIVATED)
        assert c.writes == [CREATE, GRANT, "POST /notices"]


async def test_rejected_notice_is_reviewed_and_undoes_nothing():
    async with running() as c:
        c.notices.refusal = "no_address"
        stopped = await c.remit.run(**APPLICATION)
        assert (stopped.state, c.data()) == ("NEEDS_REVIEW", (["active"], ["active"], 0))
        c.repair(c.notices)
        assert ((await c.remit.rule(stopped.command_id, "continue")).state, c.data()) == ("SUCCESS", ACTIVATED)


@pytest.mark.parametrize("kind", ["replay", "drop_before", "drop_after"])
async def test_refused_entitlement_cancels_the_record_once(kind):
    async with running() as c:
        c.entitlements.refusal, first = "no_coverage", {}
        c.after[CANCEL] = lambda: (first.update(c.erp.rows[0]), c.remit.clock.skip(1))
        c.fault(c.erp, CANCEL, kind)
        done = await c.remit.run(**APPLICATION)
        assert (done.state, done.error, c.data()) == ("COMPENSATED", "no_coverage", CANCELLED)
        assert c.writes.count(CANCEL) == (2 if kind == "replay" else 1)
        assert (c.erp.rows, await c.remit.audit()) == ([first], [])


async def test_cancelled_key_is_not_revived_by_a_new_proposal():
    async with running() as c:
        c.entitlements.refusal = "no_coverage"
        command = (await c.remit.run(**APPLICATION)).command_id
        c.repair(c.entitlements)
        assert ((await c.remit.run(**APPLICATION)).command_id, c.data()) == (command, CANCELLED)
        assert (await c.remit.run(**APPLICATION, revision=2)).state == "SUCCESS"
        assert c.data() == (["cancelled", "active"], ["active"], 1)
        assert c.erp.rows[0]["key"] != c.erp.rows[1]["key"]


async def test_key_cancelled_while_its_response_was_lost_is_not_sent_again():
    async with running() as c:
        c.fault(c.erp, CREATE, "drop_after")
        c.after[CREATE] = lambda: c.erp.cancel(c.erp.rows[0])
        stopped = await c.remit.run(**APPLICATION)
        assert (stopped.reviews, c.writes, c.data()) == (("CONFLICT",), [CREATE], CANCELLED)


async def failed_cancellation(c):
    c.after[CREATE] = lambda: setattr(c.erp, "refusal", "period_closed")
    stopped = await c.remit.run(**APPLICATION)
    assert (stopped.reviews, stopped.error) == (("COMPENSATION_FAILED",), "period_closed")
    assert c.data() == (["active"], [], 0)
    c.repair(c.erp)
    return stopped.command_id


async def test_failed_cancellation_shows_both_systems_and_the_ruling_queries_them_again():
    async with running() as c:
        c.entitlements.refusal = "no_coverage"
        command = await failed_cancellation(c)
        assert await c.shown_in_review(command) == {"erp": "PRESENT", "entitlements": "ABSENT"}
        assert (await c.remit.rule(command, "present")).state == "NEEDS_REVIEW"
        c.fault(c.entitlements, "GET", "status_before", left=0)
        await c.remit.rule(command, "continue")
        assert c.data() == (["active"], [], 0)
        c.repair(c.entitlements)
        assert ((await c.remit.settle(command)).state, c.data()) == ("COMPENSATED", CANCELLED)
        assert c.writes.count(CANCEL) == 2


async def test_ruling_does_not_cancel_a_record_that_was_cancelled_by_hand():
    async with running() as c:
        c.entitlements.refusal = "no_coverage"
        command = await failed_cancellation(c)
        c.erp.cancel(c.erp.rows[0])
        assert ((await c.remit.rule(command, "continue")).state, c.writes.count(CANCEL)) == ("COMPENSATED", 1)


@pytest.mark.parametrize("name", ["erp", "entitlements"])
async def test_lost_response_is_found_by_key_after_the_declared_lag(name):
    async with running(("lag_s = 5", "lag_s = 900")) as c:
        c.by_name[name].lag_s = 900
        c.fault(c.by_name[name], "POST", "drop_after")
        assert ((await c.remit.run(**APPLICATION)).state, c.data()) == ("SUCCESS", ACTIVATED)
        assert c.writes == [CREATE, GRANT, "POST /notices"]


@pytest.mark.parametrize("name", ["erp", "entitlements"])
async def test_lost_request_is_resent_only_after_the_declared_lag(name):
    async with running(("lag_s = 5", "lag_s = 900")) as c:
        c.fault(c.by_name[name], "POST", "drop_before")
        assert ((await c.remit.run(**APPLICATION)).state, c.data()) == ("SUCCESS", ACTIVATED)
        assert c.by_name[name].rows[0]["created_at"] > c.application["created_at"] + 900


async def test_record_is_never_cancelled_while_the_entitlement_is_unknown():
    async with running() as c:
        c.fault(c.entitlements, GRANT, "drop_after")
        c.after[GRANT] = lambda: c.fault(c.entitlements, "GET", "status_before", left=0)
        command = (await c.remit.run(**APPLICATION)).command_id
        with pytest.raises(OperationRefused, match="too_late"):
            await c.remit.cancel(command)
        c.remit.clock.skip(24 * 3600)
        assert (await c.remit.settle(command)).reviews == ("OUTCOME_UNKNOWN",)
        with pytest.raises(OperationRefused, match="verdict_not_offered"):
            await c.remit.rule(command, "compensate")
        await c.remit.rule(command, "abandon")
        c.repair(c.entitlements)
        await c.remit.rule(command, "abandon")
        rulings = [json.loads(event.body) for event in await c.events(command) if event.type is FactType.RULED]
        assert [ruling["refused"] for ruling in rulings] == ["cannot_be_read", "seen_there"]
        assert c.writes == [CREATE, GRANT]
        assert (await c.remit.rule(command, "present")).verified
        # After a day the grant has expired, so the notice waits for a new authorization.
        assert (await c.remit.saga(command)).root.blocked_by == {Blocker.AWAITING_AUTHORIZATION}
        assert c.data() == (["active"], ["active"], 0)


@pytest.mark.parametrize(("change", "code"), NOT_READY)
async def test_application_that_is_not_ready_never_reaches_the_erp(change, code):
    async with running() as c:
        c.application.update(change)
        done = await c.remit.settle(await c.remit.propose(**APPLICATION))
        assert (done.state, done.error, c.erp.requests, c.writes) == ("FAILED", code, [], [])


@pytest.mark.parametrize("step", ["record", "entitle"])
@pytest.mark.parametrize(("change", "code"), [NOT_READY[0], NOT_READY[2], ({"product": "fibre-1000"}, "application")])
async def test_application_is_checked_again_before_each_write(step, change, code):
    async with running() as c:
        command = (await c.remit.settle(await c.remit.propose(**APPLICATION))).command_id
        if step == "record":
            c.application.update(change)
        c.after[CREATE] = lambda: c.application.update(change)
        assert (await c.remit.approve(command)).error == code
        assert c.data() == (([], [], 0) if step == "record" else CANCELLED)


@pytest.mark.parametrize("verdict", ["continue", "abandon", "present"])
async def test_entitlement_that_lands_during_the_rollback_is_adopted_and_keeps_its_key(verdict):
    async with running() as c:
        c.slow = True
        command = await failed_cancellation(c)
        c.land_slow_grant()
        c.slow = False
        assert (await c.looked_up(command)).warning.startswith("ENTITLE has taken effect after all.")
        done = await c.remit.rule(command, verdict)
        assert done.step_outcomes == {"record": "standing", "entitle": "standing", "notify": "not_run"}
        view = await c.remit.status(command)
        assert (view.state, view.error_code, view.done) == ("PARTLY_DONE", "pivot_landed_late", True)
        assert "is only partly done. Done: RECORD, ENTITLE. Not done: NOTIFY." in view.say_to_user
        assert "administrator" not in view.say_to_user
        assert outcome_of(view) == "partly_done"
        with pytest.raises(IntakeRefused, match="already_done"):
            await c.remit.propose(**APPLICATION, revision=2)
        assert (c.data(), await c.remit.audit()) == ((["active"], ["active"], 0), [])


async def test_revision_that_waited_for_the_rollback_does_not_double_a_late_entitlement():
    async with running() as c:
        c.slow = True
        command = await failed_cancellation(c)
        revision = await c.remit.propose(**APPLICATION, revision=2)
        await c.remit.settle(revision, within_s=60)
        c.land_slow_grant()
        c.slow = False
        await c.remit.rule(command, "abandon")
        await c.remit.settle(revision)
        refused = await c.remit.approve(revision)
        assert (refused.state, refused.error) == ("FAILED", "already_done")
        assert c.data() == (["active"], ["active"], 0)


async def unknown_entitlement(c):
    c.fault(c.entitlements, GRANT, "drop_after")
    c.after[GRANT] = lambda: c.fault(c.entitlements, "GET", "status_before", left=0)
    command = (await c.remit.run(**APPLICATION)).command_id
    c.remit.clock.skip(24 * 3600)
    assert (await c.remit.settle(command)).reviews == ("OUTCOME_UNKNOWN",)
    c.repair(c.entitlements)
    return command


async def test_record_that_was_cancelled_during_the_review_is_reported_and_not_made_again():
    async with running() as c:
        command = await unknown_entitlement(c)
        assert (await c.looked_up(command)).warning == ""
        c.erp.cancel(c.erp.rows[0])
        case = await c.looked_up(command)
        assert case.warning.startswith("The effect of RECORD is gone")
        assert {check.result for check in case.checks} == {"passed"}
        assert case.checks[0].values["customer"] == "customer-1"
        assert all(check.checked_at_ms for check in case.checks)
        assert [record.outcome for record in case.records] == ["gone", "unknown", "waiting"]
        await c.remit.rule(command, "present")
        view = await c.remit.status(command)
        assert view.verified is False
        assert "is only partly done, because the effect of RECORD is gone." in view.say_to_user
        assert c.writes == [CREATE, GRANT]


@pytest.mark.parametrize(("decided_by", "later_s"), [("remit", 0), ("remit", 1200), ("operator", 1200)])
async def test_entitlement_that_lands_after_the_cancellation_is_reviewed(decided_by, later_s):
    async with running(UNBOUNDED if decided_by == "operator" else ("", "")) as c:
        c.slow = True
        c.after[CANCEL] = lambda: (c.land_slow_grant(), setattr(c.entitlements, "lag_s", later_s))
        done = await c.remit.run(**APPLICATION)
        if decided_by == "operator":
            done = await c.remit.rule(done.command_id, "abandon")
        assert (done.reviews, done.error) == (("DUPLICATE",), "exists_after_undoing")
        assert c.data() == (["cancelled"], ["active"], 0)
        assert (await c.remit.rule(done.command_id, "continue")).reviews == ()
        view = await c.remit.status(done.command_id)
        assert (view.state, view.verified) == ("PARTLY_DONE", False)
        assert "Done: ENTITLE. Rolled back: RECORD. Not done: NOTIFY." in view.say_to_user
        with pytest.raises(IntakeRefused, match="already_done"):
            await c.remit.propose(**APPLICATION, revision=2)


async def test_entitlement_landing_after_the_last_recheck_is_found_by_the_audit():
    async with running() as c:
        c.slow = True
        command = (await c.remit.run(**APPLICATION)).command_id
        assert ((await c.remit.settle(command, within_s=7200)).reviews, c.data()) == ((), CANCELLED)
        assert (await c.remit.saga(command)).root.next_check_at_ms is None
        c.land_slow_grant()
        assert await c.remit.audit() == ["exists_after_undoing"]
