"""`read_each` gives the results of a plain loop, with a number of statements that does not depend on the items."""

import pytest
from sqlalchemy import select

from execution.store import schema
from execution.store.batches.lockstep import read_each
from execution.store.commands import artifacts, registry
from execution.store.commands.registry import C
from execution.store.errors import CommandNotFound
from execution.store.opening import open_store
from tests.execution.store.building import NOW, opened
from tests.support.engine.statements import recorded_queries

ODD_TEXTS = ("100%", "%s", "it's", 'a "b" \\', "nul\0", "\ufdd0n", "é", "?")
ROOTS = [f"cmd_{number:02}" for number in range(20)]


@pytest.fixture
async def store(target):
    store = open_store(target)
    for number, root_id in enumerate(ROOTS):
        columns = {"object_id": ODD_TEXTS[number % len(ODD_TEXTS)], "created_at_ms": NOW - number}
        unit, _ = opened(root_id, steps=1 + number % 3, human_review_required=number % 2 == 0, **columns)
        await store.commit(unit)
    yield store
    await store.close()


def read_about(conn, root_id):
    """Use every way to query: compiled, several at once, and SQLAlchemy's with lists, patterns and numbers."""
    saga = registry.load_saga(conn, root_id)
    root = saga.root
    newer = registry.page_of_roots(conn, registry.RootFilter(since_ms=root.created_at_ms), limit=3)
    steps = select(C.command_id).where(C.command_id.in_([each.command_id for each in (root, *saga.members)]))
    alike = select(C.command_id, C.human_review_required).where(C.object_id == root.object_id, C.root_id.contains("_"))
    return (
        saga,
        newer,
        list(conn.scalars(steps.order_by(C.position.desc()))),
        [repr(row._asdict()) for row in conn.execute(alike.order_by(C.command_id.desc()))],
        conn.scalar(select(C.command_id).where(C.created_at_ms == root.created_at_ms + 1_000)),
        conn.execute(select(schema.COMMANDS.c.site).where(C.command_id.in_([]))).all(),
    )


async def test_results_are_those_of_a_loop_and_the_statements_do_not_grow(store):
    expected = await store.read(lambda conn: [read_about(conn, root_id) for root_id in ROOTS])
    counts = []
    for size in (1, 3, len(ROOTS)):
        with recorded_queries() as queries:
            found = await store.read(lambda conn, size=size: read_each(conn, ROOTS[:size], read_about))
        assert found == expected[:size]
        counts.append(len(queries))
    assert counts == [10, 10, 10]


async def test_lists_within_a_list_share_their_statements(store):
    def steps_of(conn, root_id):
        step_ids = [each.command_id for each in registry.load_saga(conn, root_id).members]
        return tuple(read_each(conn, step_ids, registry.find))

    expected = await store.read(lambda conn: [registry.load_saga(conn, root_id).members for root_id in ROOTS])
    with recorded_queries() as queries:
        assert await store.read(lambda conn: read_each(conn, ROOTS, steps_of)) == expected
    assert len(queries) == 6


async def test_more_items_than_one_statement_holds(store):
    contents = [b"\xff\0", b""]
    digests = await store.transact(
        lambda conn: [artifacts.put(conn, each, media_type="a/b", now_ms=NOW, bytes_max=9) for each in contents]
    )
    wanted = [*map(str, range(600)), *digests, *digests]
    found = await store.read(lambda conn: read_each(conn, wanted, artifacts.get))
    assert [each and each.content for each in found] == [None] * 600 + contents * 2


async def test_an_error_of_one_item_ends_the_others_and_leaves_the_store_usable(store):
    ended = []

    def read_twice(conn, root_id):
        try:
            registry.load_saga(conn, root_id)
            return registry.find(conn, root_id)
        finally:
            ended.append(root_id)

    wanted = [ROOTS[0], "cmd_missing", ROOTS[1]]
    with pytest.raises(CommandNotFound):
        await store.read(lambda conn: read_each(conn, wanted, read_twice))
    assert sorted(ended) == sorted(wanted)
    assert await store.read(lambda conn: read_each(conn, [], read_twice)) == []
