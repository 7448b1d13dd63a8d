"""Schema 0017 moves data from the tables in which release 0.5.0 kept it."""

import json
from dataclasses import replace

from sqlalchemy import insert, select, update

from execution.core.events import canonical
from execution.store import migrate, opening, schema
from execution.store.access import changes, people
from execution.store.approvals import loosening_log
from execution.store.commands import attachments
from execution.store.fleet import server_checks
from execution.store.objects import name_index
from tests.execution.store.building import opened
from tests.support.engine.rule_totals import RULES, approve

NOTICE = {"kind": "mode", "subject": "shop", "at_ms": 5, "text": "t", "advice": "a", "decision_id": ""}
CHECK = {"server": "shop", "place": "default", "at_ms": 6, "code": "changed"}
WRITE = name_index.Write(7, "cmd_1")
DOCUMENT = "d" * 64


def fill_as_released(conn):
    what = {"name": "ann", "aliases": ["agent:x"], "decisions": ["dec_1", "dec_2"], "administrator": "olivia"}
    act = {"verb": "people remove", "subject": "people", "by": "remit", "signature": "", "at_ms": 4}
    conn.execute(insert(schema.ACTS).values(act_id="act_1", what=canonical(what), **act))
    results = {
        "loosening": {"notices": [NOTICE | {"is_alerted": True}, NOTICE | {"is_alerted": False}]},
        "tool_modes": {"shop": {"refund": "ask"}},
        "server_checks": {"checks": [CHECK | {"tools": ["refund"]}]},
        "audit": {},
    }
    for name, result in results.items():
        conn.execute(insert(schema.ROUNDS).values(name=name, began_ms=1, result=canonical(result)))
    entry = {"root_id": name_index._prefix("t", "customer 42") + WRITE.position, "kind": "name"}
    for row in (entry | {"sha256": attachments.index_owner(DOCUMENT)}, {"root_id": "cmd_1", "kind": "sealed"}):
        conn.execute(insert(schema.ATTACHMENTS).values({"sha256": DOCUMENT, "command_id": "cmd_1", "seq": 7} | row))
    for number, more in enumerate([{"person": "ann"}, {"arguments": {"person": "ben"}}]):
        root = approve(conn, number, RULES[0], "1").root
        own = update(schema.COMMANDS).where(schema.COMMANDS.c.command_id == root.command_id)
        conn.execute(own.values(params=canonical(json.loads(root.params or "{}") | more)))


def signed_or_hashed(conn):
    return [conn.execute(select(table)).all() for table in (schema.ACTS, schema.COMMANDS, schema.EVENTS)]


def test_the_data_of_the_release_moves_to_its_own_tables(engine, target):
    with engine.begin() as conn:
        migrate.upgrade(conn, "0016")
        fill_as_released(conn)
        before = signed_or_hashed(conn)
    assert migrate.migrate(target) == ("0016", opening.HEAD)
    with engine.begin() as conn:
        assert signed_or_hashed(conn) == before
        removal = people.Removal(name="ann", at_ms=4, aliases=("agent:x",), decisions=("dec_1", "dec_2"))
        assert people.removals(conn) == [removal]
        assert [(each.by, each.subject) for each in changes.recent(conn, 9)] == [("operator:olivia", "ann")]
        assert (people.has_commands(conn, "ann"), people.has_commands(conn, "ben")) == (True, False)
        assert loosening_log.load_modes(conn) == {"shop": {"refund": "ask"}}
        assert server_checks.load(conn) == [server_checks.ServerCheck(**CHECK, tools=("refund",))]
        assert list(conn.scalars(select(schema.ROUNDS.c.name))) == ["audit"]

        loosening_log.add(conn, loosening_log.Loosening(**NOTICE | {"at_ms": 9}))
        assert [each.at_ms for each in loosening_log.claim_unalerted(conn)] == [5, 9]
        assert [each.is_alerted for each in loosening_log.load(conn)] == [True] * 3

        assert name_index.find(conn, "t", "customer 42", name_index.NEWEST, 9) == [WRITE]
        assert list(conn.scalars(select(schema.ATTACHMENTS.c.kind))) == ["sealed"]
        attachments.delete_index_entries(conn, DOCUMENT)
        assert name_index.find(conn, "t", "customer 42", name_index.NEWEST, 9) == []


async def test_a_new_command_is_indexed_by_its_person(target):
    store = opening.open_store(target)
    try:
        unit, _ = opened("cmd_1")
        root, *members = unit.new_commands
        await store.commit(replace(unit, new_commands=(replace(root, params=canonical({"person": "ann"})), *members)))
        await store.commit(opened("cmd_2")[0])
        assert await store.read(lambda conn: conn.execute(select(schema.COMMAND_PEOPLE)).all()) == [("cmd_1", "ann")]
    finally:
        await store.close()
