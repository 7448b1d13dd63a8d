"""The search for unfinished commands on the same object finds them all, and reads no others."""

import pytest

from execution.core.calls.objects import object_hash
from execution.core.events import canonical
from execution.core.root_kinds import GROUP
from execution.core.states import State
from execution.store import migrate, opening, schema
from execution.store.commands.registry import load_saga
from execution.store.commands.units import apply_unit
from execution.store.objects.same_object import load_unfinished, unfinished_on_same_object
from tests.execution.store.building import NOW, command, draft_of, opened

ROW = object_hash("row")
AWKWARD = {"arguments": {"text": '\x00 "objects":["x"]', "objects": ["\x00"]}}


def columns(name, objects=(), plan=AWKWARD, **more):
    params = {"plan": plan} | ({"objects": list(objects)} if objects else {})
    return {"params": canonical(params), "workflow_id": f"wf_{name}", "object_id": name} | more


def propose(conn, name, *objects, **more):
    unit, saga = opened(name, **columns(name, objects, **more))
    apply_unit(conn, unit)
    return saga.root


def set_state(conn, name, state):
    draft = draft_of(load_saga(conn, name))
    draft.set(name, state=state, completed_at_ms=NOW if state is State.SUCCESS else None)
    apply_unit(conn, draft.unit())


def found(conn, root):
    same = unfinished_on_same_object(conn, root)
    assert same == unfinished_on_same_object(conn, root, load_unfinished(conn, root.tenant))
    return [each.command_id for each in same]


@pytest.mark.parametrize("version", [None, "0024"])
def test_the_search_follows_migrations_and_commands_that_end_or_reopen(engine, target, version):
    with engine.begin() as conn:
        migrate.upgrade(conn, version) if version else opening.prepare_schema(conn)
        propose(conn, "a", ROW)
        propose(conn, "b", *map(object_hash, range(20)), ROW)
        propose(conn, "ended", ROW)
        propose(conn, "foreign", ROW, tenant="other")
        propose(conn, "article")
        propose(conn, "targeted", external_resource_id="target--1")
        set_state(conn, "ended", State.SUCCESS)
    migrate.migrate(target)

    with engine.begin() as conn:
        own = propose(conn, "own", ROW)
        assert found(conn, own) == ["a", "b"]
        objects = [*map(object_hash, range(50, 99)), ROW, "target--1", object_hash("wf_article")]
        plan = propose(conn, "plan", *objects, command_type=GROUP, plan={"calls": [{"object_id": "article"}]})
        assert found(conn, plan) == ["a", "article", "b", "own", "targeted"]
        assert found(conn, load_saga(conn, "article").root) == ["plan"]
        set_state(conn, "a", State.SUCCESS)
        set_state(conn, "ended", State.RUNNING)
        assert found(conn, own) == ["b", "ended", "plan"]
        for name in ("b", "ended", "foreign", "article", "targeted", "own", "plan"):
            set_state(conn, name, State.SUCCESS)
        assert conn.execute(schema.OPEN_OBJECTS.select()).all() == []


def rows_read(conn, root):
    """Return SQLite's steps, or the rows that PostgreSQL has read."""
    if conn.dialect.name == "sqlite":
        steps = []
        conn.connection.driver_connection.set_progress_handler(lambda: steps.append(1), 1)
        unfinished_on_same_object(conn, root)
        conn.connection.driver_connection.set_progress_handler(None, 1)
        return len(steps)
    total = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname ~ 'commands|open_objects'"
    before = conn.exec_driver_sql(total).scalar()
    unfinished_on_same_object(conn, root)
    return conn.exec_driver_sql(total).scalar() - before


def test_the_search_reads_no_more_with_many_other_commands_open(engine):
    with engine.begin() as conn:
        opening.prepare_schema(conn)
        propose(conn, "a", ROW)
        own = command("own", **columns("own", [ROW]))
        work = []
        for numbers in (range(20), range(20, 200)):
            for number in numbers:
                propose(conn, f"other{number}", object_hash(number), object_hash(number, "too"))
            assert found(conn, own) == ["a"]
            work.append(rows_read(conn, own))
    assert work[1] <= work[0] + 10, work
