"""Copies of a bot that name no session, and an approver who has a call previewed again."""

import pytest

from execution.engine.stale_reads import history
from tests.support.stale_reads import files, forget_reads, journal, rows

pytestmark = pytest.mark.slow

NOTE = "SELECT id, note FROM product WHERE id = {n}"


def is_held(status):
    return status["state"] == "AWAITING_APPROVAL" and "drops text" in str(status)


async def test_no_rule_approves_a_text_that_drops_what_another_copy_has_added(desk, any_db):
    async with rows(desk, any_db) as system:
        first = [("read", NOTE), ("read", NOTE), ("write", "note = 'plain. Called Ann.'")]
        second = ("write", "note = 'plain. Sent a refund.'")
        assert is_held(await system.play(1, [*first, second]))
        assert is_held(await system.play(2, [*first, ("read", NOTE), second]))  # a third copy has read it since
        assert system.value(1, "note") == system.value(2, "note") == "plain. Called Ann."

        harmless = [
            [*first, ("read", NOTE), ("write", "note = 'plain. Called Ann. Sent a refund.'")],
            [("read", NOTE), ("write", "note = 'running'"), ("write", "note = 'plain'")],
            [("read", NOTE), ("write", "note = 'plain-started'"), ("write", "note = 'plain-done'")],
            [("read", NOTE), ("write", "note = 'step 1 of 2'"), ("write", "note = 'step 2 of 2'")],
            [("write", "note = 'plain. Called Ann.'"), second],
            [("read", NOTE.format(n=30)), ("write", "note = 'plain. Called Ann.'"), second],
        ]
        for number, steps in enumerate(harmless, start=3):
            forget_reads(desk)
            assert (await system.play(number, steps))["state"] == "SUCCESS", steps


async def test_the_same_holds_for_a_text_that_was_empty(desk, any_db):
    async with rows(desk, any_db) as system:
        reads = [("read", NOTE), ("read", NOTE)]
        writes = [("write", "note = 'Called Ann.'"), ("write", "note = 'sent a refund'")]
        for number, empty in enumerate(["NULL", "''"], start=1):
            steps = [("edit", f"note = {empty}"), *reads, writes[0], ("read", NOTE), writes[1]]
            assert is_held(await system.play(number, steps))
            assert system.value(number, "note") == "Called Ann."

        harmless = [
            [*reads, ("write", "note = 'in progress'"), ("write", "note = 'needs review'")],
            [*reads, ("write", "note = 'step 1 of 2'"), ("write", "note = 'step 2 of 2'")],
            [*reads, writes[0], ("write", "note = 'Called Ann. Sent a refund.'")],
            [reads[0], ("read", NOTE.format(n=3)), *writes],
            writes,
        ]
        any_db.sql("UPDATE product SET note = NULL")
        for number, steps in enumerate(harmless, start=4):
            assert (await system.play(number, steps))["state"] == "SUCCESS", steps


def repeat_last_read(desk, times):
    names = [name for _, name, *_ in journal(desk, "PRAGMA table_info(reads)")]
    values = ", ".join("command_id || i" if name == "command_id" else name for name in names)
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {times})"
    last = "SELECT * FROM reads ORDER BY created_at_ms DESC LIMIT 1"
    journal(desk, f"{numbers} INSERT INTO reads SELECT {values} FROM ({last}), n")


async def test_many_later_reads_hide_no_addition_and_stop_no_status(desk, lite, monkeypatch):
    async with rows(desk, lite) as system:
        await system.play(1, [("read", NOTE), ("read", NOTE), ("write", "note = 'plain. Called Ann.'"), ("read", NOTE)])
        repeat_last_read(desk, 1_200)
        assert is_held(await system.write(1, "note = 'plain. Sent a refund.'"))
        job = [("write", "note = 'step 1 of 2'"), ("write", "note = 'step 2 of 2'")]
        assert (await system.play(2, job))["state"] == "SUCCESS"

        monkeypatch.setattr(history, "READS_MAX", 1_000)
        assert "could not go through" in str(await system.write(1, "note = 'plain. Sent a voucher.'"))


@pytest.mark.services
async def test_the_same_holds_for_a_file(desk, tmp_path):
    async with files(desk, tmp_path / "files") as system:
        steps = [("read",), ("write", "one\ntwo\nthree\nfour\n"), ("write", "one\ntwo\nthree\nfive\n")]
        assert is_held(await system.play(1, steps))
        steps = [("edit", ""), ("read",), ("read",), ("write", "four\n"), ("write", "five\n")]
        assert is_held(await system.play(2, steps))


@pytest.mark.parametrize(("assignment", "is_warned"), [("stock = 574", True), ("stock = stock + 500", False)])
async def test_a_new_preview_says_that_a_value_is_someones_newer_one(desk, any_db, assignment, is_warned):
    async with rows(desk, any_db) as system:
        assert (await desk.asks("rule", "revoke", "all")).code == 0
        waiting = await system.write(1, assignment)
        system.edit(1, "stock = 20")
        for _ in range(2):
            assert (await desk.asks("approve", waiting["command_id"], "--preview-again")).code == 0
            page = await system.agent.page(waiting)
            assert ("Changed since the earlier preview: stock of product 1" in page) is is_warned
        assert (await system.agent.approve(waiting))["state"] == "SUCCESS"
