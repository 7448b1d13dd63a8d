"""What the terminal and the console tell an operator about a saga that its author has written."""

import asyncio
import re

from execution.intents.reads.runner import ReadRunner
from server.console.app import console_app
from server.intents import ports
from server.operations.repair import fresh_lookups, worker_lookups
from tests.server.console.visitor import Visitor, text
from tests.support.intents.wallet import shop as shop


async def edit_intent(shop, before, after):
    file = shop.desk.home / "wallet_intent.py"
    assert before in file.read_text()
    file.write_text(file.read_text().replace(before, after))
    await shop.start()


async def why(shop, command):
    return " ".join((await shop.desk.asks("why", command, as_json=False)).stdout.split())


async def test_why_and_doctor_name_the_older_version_that_a_command_needs(shop):
    command = (await shop.refund("a", 5)).command_id
    await edit_intent(
        shop, '        remit.Step("notify"', '        remit.Step("log", write),\n        remit.Step("notify"'
    )
    await shop.approve(command)
    said = await why(shop, command)
    assert "older=[...]" in said
    assert "No action needed" not in said
    symptoms = {each["code"]: each for each in (await shop.desk.asks("doctor", "--offline")).document["symptoms"]}
    assert "older=[...]" in symptoms["definition_missing"]["fix"]
    assert (await shop.approve((await shop.refund("b", 5)).command_id)).state == "SUCCESS"


async def test_why_mentions_a_cancellation_that_waits_for_a_job(shop):
    await edit_intent(shop, "return ctx.key if ctx.key in", "return remit.Pending() if ctx.key in")
    command = (await shop.refund("a", 5)).command_id
    await shop.approve(command)
    assert "once the system has finished" in " ".join(
        (await shop.desk.asks("cancel", command, as_json=False)).stdout.split()
    )
    await shop.run(command)
    assert "It was cancelled. Its rollback waits until the outcome of" in await why(shop, command)


async def test_a_refused_cancellation_gives_no_advice_on_articles(shop):
    command = (await shop.refund("a", 5)).command_id
    await shop.approve(command)
    refused = await shop.desk.asks("cancel", command)
    assert refused.error == "already_ended"
    assert "remit why" in refused.stdout
    assert "article" not in refused.stdout


async def test_the_page_of_a_failed_rollback_has_its_keys_and_looks_up_again(shop, monkeypatch):
    await edit_intent(shop, 'ctx.args.fault if ctx.step == "pay"', 'ctx.args.fault if ctx.step != "hold"')
    command = (await shop.refund("a", 5, fault="refused")).command_id
    await shop.approve(command)
    for _ in range(6):
        view = await shop.run(command, after_s=120)
    (review,) = view.reviews
    shown = await shop.remit(f"review show {review.review_id}")
    built = []
    for module in (ports, fresh_lookups):
        monkeypatch.setattr(module, "build_adapters", lambda *given, **_: built.append(given))
    visitor = Visitor(console_app(shop.at))
    await visitor.logs_in()
    page = await visitor.get(f"/reviews/{review.review_id}")
    assert shown["key"] in text(page)
    assert shown["facts"]["key"] in (shop.desk.home / "ledger").read_text()
    assert shown["facts"]["key"] in text(page)
    assert "rollback not done" in text(page)
    assert f"/reviews/{review.review_id}?look=1" in page.text
    (shop.desk.home / "ledger").write_text("")
    page = await visitor.get(f"/reviews/{review.review_id}?look=1")
    assert not built, "the console loaded the systems' credentials"
    assert "No worker answered" in text(page)
    assert re.search(r"Checked at Hold \S+ present ", text(page))
    monkeypatch.setattr(worker_lookups, "is_worker_running", lambda *_: True)  # this runner sends no heartbeat
    monkeypatch.setattr(worker_lookups, "_CLAIM_WAIT_S", 30)
    monkeypatch.setattr(worker_lookups, "_RESULT_WAIT_S", 30)
    worker = asyncio.create_task(ReadRunner(shop.env, shop.env.performer.ports).run())
    try:
        for query, result in (("", "present"), ("?look=1", "absent")):
            page = await visitor.get(f"/reviews/{review.review_id}{query}")
            assert re.search(rf"Checked at Hold \S+ {result} ", text(page))
    finally:
        worker.cancel()
        await asyncio.wait([worker])
    assert "just looked these up" in text(page)
    assert text(page).index("is gone") < text(page).index("Planned")
    assert not built, "the console loaded the systems' credentials"
