"""The manual's recipes for loops, branches and waits run as printed. So do loops and branches in TOML."""

import contextlib
import json
import re
from functools import partial
from types import SimpleNamespace

import pytest
from pydantic import ValidationError

import remit
from execution.admission import new_saga
from remit.testing import Harness
from server.configuration.loader import ConfigError
from server.intents.declared.loader import parse_declared_intent
from server.operations.approvals.step_text import step_summary
from server.setup.authoring.fault_test import FaultTest, select_scenarios
from server.setup.authoring.fixtures import Fixtures
from tests.repo.tree import ROOT
from tests.support.examples import Deployment
from tests.support.intents.http import harness as declared_harness

PAGE = (ROOT / "docs/guides/saga-recipes.md").read_text()
[ORDER] = re.findall(r'(?s)```toml title="order.toml"\n(.*?)```', PAGE)
[ROLLOUT] = re.findall(r'(?s)```toml title="rollout.toml"\n(.*?)```', PAGE)
[WAIT] = re.findall(r'(?s)```toml title="wait.toml"\n(.*?)```', PAGE)
DAY_S = 86_400


def order_of(*skus):
    return {"order_id": "o1", "lines": [{"sku": sku, "quantity": 1} for sku in skus]}


class Shop:
    def __init__(self, score=0):
        self.rows, self.writes, self.score = {}, [], score

    def create(self, kind, **fields):
        if fields.get("sku") == "sold-out":
            raise remit.Rejected("sold_out")
        self.writes.append(kind)
        row = self.rows[len(self.writes)] = {"id": len(self.writes), "kind": kind, **fields}
        return row

    def find(self, kind, reference):
        return [row for row in self.rows.values() if (row["kind"], row["reference"]) == (kind, reference)]

    def delete(self, kind, row_id):
        self.writes.append(f"delete {self.rows.pop(int(row_id)).get('sku', kind)}")

    def fraud_score(self, order_id):
        return self.score


@pytest.fixture
def recipes():
    names = {}
    for block in re.findall(r"(?s)```python\n(.*?)```", PAGE):
        exec(block, names)
    return names


async def test_the_loop_pays_once_for_all_lines(recipes):
    shop = Shop()
    async with Harness(recipes["with_lines"], client=shop) as harness:
        harness.lose_response("reserve_2")
        assert (await harness.run(**order_of("a", "b"))).verified
    assert (shop.writes, shop.rows[3]["reservations"]) == (["reservations", "reservations", "payments"], ["1", "2"])


async def test_the_loop_releases_its_lines_in_reverse(recipes):
    shop = Shop()
    async with Harness(recipes["with_lines"], client=shop) as harness:
        assert (await harness.run(**order_of("a", "b", "c", "sold-out", "e"))).state == "COMPENSATED"
    assert (shop.writes[3:], shop.rows) == (["delete c", "delete b", "delete a"], {})


async def test_the_rolling_upgrade_takes_one_node_at_a_time(recipes):
    shop = Shop()
    async with Harness(recipes["rollout"], client=shop) as harness:
        assert (await harness.run(version="2", nodes=["a", "b"])).verified
    assert shop.writes == ["drain", "upgrade", "restore"] * 2


async def test_the_rolling_upgrade_is_stopped_after_its_second_node(recipes):
    shop = Shop()
    await recipes["test_stop_after_the_second_node"](shop)
    assert shop.writes == ["drain", "upgrade", "restore"] * 2


async def test_the_exclusive_rollout_waits_for_the_one_before_it(recipes):
    async with Harness(recipes["exclusive_rollout"], client=Shop()) as harness:
        first = await harness.propose(service="web", version="2", nodes=["a"])
        await harness.hold(first, after="drain_1")
        await harness.approve(first)
        second = await harness.run(service="web", version="3", nodes=["a"])
        assert (await harness.status(second.command_id)).state == "AWAITING_TURN"


def test_a_declared_intent_is_exclusive_only_with_a_target():
    assert parse_declared_intent(f'target = "version"\nexclusive = true\n{ROLLOUT}').exclusive
    with pytest.raises(ConfigError, match="needs a target"):
        parse_declared_intent(f"exclusive = true\n{ROLLOUT}")


async def test_the_declared_rolling_upgrade_takes_one_node_at_a_time(api):
    drains, _, restores = map(api.collection, ("/drains", "/upgrades", "/restores"))
    async with declared_harness(api, parse_declared_intent(ROLLOUT)) as harness:
        harness.lose_response("upgrade_1")
        assert (await harness.run(version="2", nodes=["a", "b"])).verified
    sent = [request.line for request in api.requests if request.line.startswith("POST")]
    assert sent == ["POST /drains", "POST /upgrades", "POST /restores"] * 2
    assert [(row["node"], row["drain"]) for row in restores] == [(row["node"], row["id"]) for row in drains]


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ('name = "drain"', 'name = "drain"\nsame_loop = true', "Remove it from the first step"),
        ('for_each = "nodes"\nsame_loop', "same_loop", 'Set for_each = "nodes"'),
        ("max_items = 20", "max_items = 70", "at most 66"),
        ('name = "drain"', 'name = "drain"\ncompensation = { request = "DELETE /drains/x" }', "or none of them"),
    ],
)
def test_a_mistake_in_a_declared_loop_of_several_steps_is_named(old, new, problem):
    with pytest.raises(ConfigError) as raised:
        parse_declared_intent(ROLLOUT.replace(old, new))
    assert problem in f"{raised.value} {raised.value.fix}"


@pytest.mark.parametrize(("score", "held"), [(81, ["holds"]), (80, [])])
async def test_the_branch_follows_the_score(recipes, score, held):
    shop = Shop(score)
    async with Harness(recipes["with_hold"], client=shop) as harness:
        harness.lose_response("rate")
        assert (await harness.run(**order_of("a"))).state == "SUCCESS"
    assert shop.writes == ["reservations", *held, "payments"]


@pytest.mark.parametrize(("cancels", "last"), [(False, "payments"), (True, "delete a")])
async def test_the_wait_lasts_an_hour_and_can_be_cancelled(recipes, cancels, last):
    shop = Shop()
    async with Harness(recipes["with_wait"], client=shop) as harness:
        recipes["time"] = SimpleNamespace(time=lambda: min(harness.clock.now_ms() / 1000, held_at_s))
        held_at_s = harness.clock.now_ms() / 1000 + 3_500
        waiting = await harness.run(**order_of("a"))
        assert (waiting.state, shop.writes) == ("RUNNING", ["reservations"])
        if cancels:
            await harness.cancel(waiting.command_id)
        harness.restart()
        held_at_s += 1_000
        await harness.settle(waiting.command_id)
    assert shop.writes == ["reservations", last]


@pytest.mark.parametrize(("status", "last"), [("passed", "payments"), ("refused", "delete a")])
async def test_the_callback_decides_how_the_order_ends(recipes, status, last):
    shop = Shop()
    async with Harness(recipes["with_callback"], client=shop) as harness:
        waiting = await harness.run(**order_of("a"))
        assert waiting.state == "RUNNING"
        shop.rows[2]["status"] = status
        await harness.settle(waiting.command_id)
    assert shop.writes == ["reservations", "inspections", last]


async def test_a_long_wait_needs_a_new_approval_then_a_review_and_new_authority(recipes, monkeypatch):
    monkeypatch.setattr(new_saga, "GRANT_S_DEFAULT", 4 * DAY_S)  # as under an agent's access
    shop = Shop()
    async with Harness(recipes["with_callback"], client=shop) as harness:
        command_id = (await harness.run(**order_of("a"))).command_id
        harness.clock.skip(3 * DAY_S)
        shop.rows[2]["status"] = "passed"
        assert (await harness.settle(command_id)).state == "AWAITING_APPROVAL"
        assert (await harness.approve(command_id)).state == "SUCCESS"

        command_id = (await harness.run(**order_of("b") | {"order_id": "o2"})).command_id
        harness.clock.skip(7 * DAY_S - 5_400)  # a worker must be running when the deadline passes
        assert (await harness.settle(command_id, within_s=7_200)).error == "deadline_passed"
        assert (await harness.rule(command_id, "continue")).state == "RUNNING"
        shop.rows[5]["status"] = "passed"
        await harness.settle(command_id)
        assert (await harness.status(command_id)).state == "AWAITING_AUTHORIZATION"
    assert shop.writes == ["reservations", "inspections", "payments", "reservations", "inspections"]


@pytest.fixture
def store(api):
    api.reservations, api.holds, api.payments = map(api.collection, ("/reservations", "/holds", "/payments"))
    api.routes["GET /scores/o1"] = (200, {"score": 10})
    return api


def declared(api, *replacements):
    text = ORDER
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    return declared_harness(api, parse_declared_intent(text))


@pytest.mark.parametrize(("score", "holds", "shown"), [(81, 1, "SUCCESS"), (80, 0, "SKIPPED")])
async def test_the_declared_order_loops_branches_and_pays_once(store, score, holds, shown):
    store.routes["GET /scores/o1"] = (200, {"score": score})
    async with declared(store) as harness:
        harness.lose_response("reserve_2")
        outcome = await harness.run(**order_of("a", "b"))
        subject = json.loads((await harness.saga(outcome.command_id)).approvals[0].subject)
    assert (outcome.verified, outcome.steps["hold"], len(store.holds)) == (True, shown, holds)
    assert [row["sku"] for row in store.reservations] == ["a", "b"]
    assert [row["reservations"] for row in store.payments] == [[row["id"] for row in store.reservations]]
    assert '"sku": "b"' in step_summary(subject["steps"][1], subject["arguments"])


async def test_a_declared_loop_is_released_in_reverse_after_a_crash(store):
    create = store.routes["POST /reservations"]
    store.routes["POST /reservations"] = lambda request: (422, {}) if "sold-out" in request.body else create(request)
    async with declared(store) as harness:
        harness.crash_after("reserve_3")
        harness.crash_after("undo_reserve_2")
        outcome = await harness.run(**order_of("a", "b", "c", "sold-out", "e"))
    deleted = [request.line.rpartition("/")[2] for request in store.requests if request.line.startswith("DELETE")]
    assert (outcome.state, store.reservations) == ("COMPENSATED", [])
    assert deleted == [outcome.results[f"reserve_{number}"].id for number in (3, 2, 1)]


@pytest.mark.parametrize("is_harmless", [True, False])
@pytest.mark.parametrize("first_status", ["open", "settled"])
async def test_a_declared_wait_takes_an_earlier_steps_object_for_its_own(store, first_status, is_harmless):
    payment = {"id": "p1", "status": first_status}

    def pay(request):
        store.payments.append(json.loads(request.body) | payment)
        return 201, payment

    store.routes["POST /payments"] = pay
    store.routes["GET /payments/p1"] = lambda request: (200, payment)
    wait = WAIT if is_harmless else WAIT.replace("harmless = true", "")
    async with declared_harness(store, parse_declared_intent(f"{ORDER}\n{wait}")) as harness:
        command = (await harness.run(**order_of("a"))).command_id
        assert (await harness.status(command)).done is (first_status == "settled")
        payment["status"] = "settled"
        await harness.settle(command)
        view = await harness.status(command)
    assert view.verified, view.say_to_user
    assert "already there" not in view.say_to_user


async def test_a_step_that_writes_still_reports_what_was_already_there(store):
    store.routes["GET /invoices"] = (200, {"data": [{"id": "someone-elses"}]})
    invoice = """
[[steps]]
name = "invoice"
request = "POST /invoices"
lookup = { request = "GET /invoices", query.of = "${results.pay.id}", items = "body.data", match = "item.id != ''" }
"""
    async with declared_harness(store, parse_declared_intent(ORDER + invoice)) as harness:
        view = await harness.status((await harness.run(**order_of("a"))).command_id)
    assert "already there" in view.say_to_user


async def test_a_declared_condition_can_leave_out_items(store):
    async with declared(store, ('for_each = "lines"', 'for_each = "lines"\nwhen = "each.sku != \'b\'"')) as harness:
        assert (await harness.run(**order_of("a", "b", "c"))).state == "SUCCESS"
    assert [row["sku"] for row in store.reservations] == ["a", "c"]


@pytest.mark.parametrize(("prefix", "error"), [("", "condition_result_invalid"), ("args.note && ", None)])
async def test_a_missing_score_opens_a_review_unless_the_arguments_decide(store, prefix, error):
    store.routes["GET /scores/o1"] = (200, {})
    note = ('order_id = "string"', 'order_id = "string"\nnote = "string?"')
    async with declared(store, ('when = "', f'when = "{prefix}'), note) as harness:
        outcome = await harness.run(**order_of("a"))
    assert (outcome.error, store.holds, len(store.payments)) == (error, [], 0 if error else 1)


@pytest.mark.parametrize("skus", [["a"] * 21, ["a", ".."]])
async def test_a_declared_list_that_is_too_long_or_unusable_is_refused_at_once(store, skus):
    async with declared(store, ("POST /reservations", "POST /reservations/${each.sku}")) as harness:
        with pytest.raises(ValidationError):
            await harness.propose(**order_of(*skus))
    assert store.requests == []


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("max_items = 20, ", "", "Set max_items in arguments.lines"),
        ("max_items = 20", "max_items = 201", "at most 200"),
        ('for_each = "lines"', 'for_each = "order_id"', "not the name of a list argument"),
        ("each.sku", "each.skew", 'each.skew" is not available'),
        ('order = "${args.order_id}"', 'order = "${each.sku}"', "Only a step with for_each"),
        ("results.reserve[*].id", "results.reserve.id", "is a list"),
        ("results.rate.score", "results.pay.id", "Only earlier steps"),
        ('name = "pay"', 'name = "pay"\nwhen = "results.rate.score > `1`"', "is the pivot"),
        ("[arguments]", 'current = { request = "GET /cart" }\n[arguments]', "cannot repeat"),
    ],
)
def test_a_mistake_in_a_declared_loop_or_branch_is_named(old, new, problem):
    with pytest.raises(ConfigError) as raised:
        parse_declared_intent(ORDER.replace(old, new))
    assert problem in f"{raised.value} {raised.value.fix}"


async def test_a_fault_test_covers_the_items_and_steps_that_its_arguments_reach(store):
    intent = parse_declared_intent(ORDER.replace("systems.shop.url", "systems.shop.lag_s = 0\nsystems.shop.url"))
    fixtures = Fixtures(template=order_of("a", "b"), setup=None, count=None)
    test = FaultTest(intent, "test", intent.settings(url=store.url), fixtures)
    chosen = select_scenarios(intent, ["*reserve_[23]:lost-response", "hold:lost-response"])
    results = {report.scenario: report.result async for report in test.run(chosen)}
    tested = {"no-fault", "pay:rejected", "reserve_2:lost-response", "undo_reserve_2:lost-response"}
    assert results == dict.fromkeys(tested, "passed")


@pytest.mark.slow
async def test_an_order_is_released_in_reverse_although_its_worker_is_killed(store, tmp_path):
    create, released = store.routes["POST /reservations"], []

    def reserve(request):
        sku = json.loads(request.body)["sku"]
        if sku == "sold-out":
            return 422, {}
        status, row = create(request)
        route = f"DELETE /reservations/{row['id']}"
        store.routes[route] = partial(release, sku, store.routes[route])
        if sku == "b":
            deployment.kill()
        return status, row

    def release(sku, delete, request):
        released.append(sku)
        response = delete(request)
        if sku == "b":
            deployment.kill()
        return response

    store.routes["POST /reservations"] = reserve
    file = tmp_path / "order.toml"
    file.write_text(ORDER.replace("systems.shop.url", "systems.shop.lag_s = 0\nsystems.shop.url"))
    (tmp_path / "home").mkdir()
    with contextlib.ExitStack() as stack:
        deployment = Deployment(tmp_path / "home", stack)
        deployment.enable(file, url=store.url)
        async with deployment.serving("order"):
            status = await deployment.run("order", **order_of("a", "b", "c", "sold-out", "e"))
    assert (status["state"], deployment.kills, released) == ("COMPENSATED", 2, ["c", "b", "a"])
    assert (len(store.sent("POST /reservations")), store.reservations, store.payments) == (4, [], [])
