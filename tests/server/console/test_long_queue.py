"""A proposal's page does as much work at the end of a queue as at its start, and still has all its warnings."""

from unittest.mock import patch

import pytest

from execution.store.commands import artifacts, attachments, registry
from server.console.approvals import overlap, pending
from tests.server.console.visitor import text
from tests.support.console.busy_home import KINDS, busy_home
from tests.support.engine.statements import recorded_queries

pytestmark = pytest.mark.slow


async def fill(home, kind, targets, first=1):
    async with home.agent() as agent:
        return [await home.propose(agent, kind, number, target) for number, target in enumerate(targets, first)]


async def work_for_page(home, command_id):
    """Return how many queries the page makes, and how many sagas it loads."""
    async with home.console() as operator:
        await operator.get(f"/approvals/{command_id}")  # a process makes some queries only once
        with recorded_queries() as queries, patch.object(registry, "load_saga", wraps=registry.load_saga) as load_saga:
            page = await operator.get(f"/approvals/{command_id}")
    assert page.status_code == 200
    # A page polls for the result of its comparison.
    return sum("FROM reads" not in sql for sql in queries), load_saga.call_count


@pytest.mark.parametrize("kind", KINDS)
async def test_the_last_page_of_a_longer_queue_takes_no_more_work(tmp_path, kind):
    async with busy_home(tmp_path) as home:
        short = await fill(home, kind, range(1, 7))  # a page lists five recent calls
        work = await work_for_page(home, short[-1])
        longer = await fill(home, kind, range(7, 10), first=7)
        assert await work_for_page(home, longer[-1]) == work


async def test_a_page_names_the_first_earlier_call_on_its_row_that_can_still_be_approved(tmp_path, monkeypatch):
    monkeypatch.setattr(overlap, "READ_TOGETHER", 2)
    async with busy_home(tmp_path) as home:
        *_, first, second, apart, last = await fill(home, "SQL", [1, 2, 3, 3, 4, 3])
        async with home.console() as operator:
            assert "still waits" not in text(await operator.get(f"/approvals/{apart}"))
            assert f'still waits: <a href="/approvals/{first}"' in (await operator.get(f"/approvals/{last}")).text

            def erase(conn):
                for sha256 in attachments.attachment_digests(conn, first):
                    artifacts.erase(conn, sha256, 0)

            await operator.at.store.transact(erase)
            assert f'still waits: <a href="/approvals/{second}"' in (await operator.get(f"/approvals/{last}")).text


async def test_the_inbox_searches_no_attempts_while_none_is_open(tmp_path):
    async with busy_home(tmp_path) as home:
        await fill(home, "SQL", [1, 2])
        async with home.console() as operator:
            with recorded_queries() as queries:
                page = await operator.get("/")
    assert page.text.count("<li data-id=") == 2
    assert [sql for sql in queries if "FROM attempts" in sql and "FROM requests" in sql] == []


async def test_newer_proposals_do_not_push_a_paused_command_out_of_the_inbox(tmp_path, monkeypatch):
    monkeypatch.setattr(pending, "LISTED_MAX", 2)
    async with busy_home(tmp_path) as home:
        paused, *_ = await fill(home, "SQL", [1, 2, 3])
        held = await home.desk.asks("hold", paused, "--operator", "olivia", "--reason", "Ask first")
        assert held.code == 0, held.stdout
        async with home.console() as operator:
            assert f'href="/commands/{paused}"' in (await operator.get("/")).text
