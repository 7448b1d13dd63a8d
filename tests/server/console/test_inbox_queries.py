"""The inbox makes as many queries for a long list as for a short one, and shows what each proposal's own page does."""

import re
from collections import Counter
from contextlib import nullcontext

import pytest

from server.operations.approvals import approvals
from tests.support.console.busy_home import LIMITED_APPROVER, busy_home
from tests.support.engine.statements import recorded_queries

pytestmark = pytest.mark.slow
PEOPLE = ("olivia", LIMITED_APPROVER)


async def open_inbox(home, name):
    """Return the IDs of the proposals and of the failures that are listed, and the queries."""
    with home.shared() if name == LIMITED_APPROVER else nullcontext():
        async with home.console(name) as operator:
            await operator.get("/")  # a process makes some queries only once
            with recorded_queries() as queries:
                page = await operator.get("/")
    sees_everything = 'href="/systems"' in page.text
    assert sees_everything == (name != LIMITED_APPROVER)
    proposals = re.findall(r'<li data-id="(\w+)"', page.text)
    return proposals, re.findall(r'<a class="need" href="/commands/(\w+)"', page.text), queries


def summary(queries):
    """Name each query by its tables, for the message of a failure."""
    return Counter(" ".join(dict.fromkeys(re.findall(r"FROM (?!jsonb)(\w+)", sql))) for sql in queries)


async def test_five_and_fifty_rows_take_the_same_number_of_queries(tmp_path):
    async with busy_home(tmp_path) as home:
        await home.add_rule()
        async with home.agent() as agent:
            await home.propose_one_of_each(agent)
        short = {name: await open_inbox(home, name) for name in PEOPLE}
        async with home.agent() as agent:
            for _ in range(10):
                await home.propose_one_of_each(agent)
        long = {name: await open_inbox(home, name) for name in PEOPLE}

        for name in PEOPLE:
            (few, few_failed, few_queries), (many, many_failed, many_queries) = short[name], long[name]
            assert (len(few), len(few_failed), len(many), len(many_failed)) == (5, 1, 50, 11)
            assert few_queries
            assert len(many_queries) == len(few_queries), (name, summary(many_queries) - summary(few_queries))

        async with home.console() as operator:
            at, command_ids = operator.at, long["olivia"][0]
            listed = await at.store.read(lambda conn: approvals.read_pending_approvals(at, conn, command_ids))
            assert listed == [await approvals.load_pending_approval(at, each) for each in command_ids]
            assert all(any(getattr(each, part) for each in listed) for part in ("recent", "same_values", "proposed"))
