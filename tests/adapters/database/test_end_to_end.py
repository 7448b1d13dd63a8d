"""The guide's steps with real processes and a PostgreSQL journal: wrap, up, read, propose, approve and undo."""

import asyncio

import pytest

from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.laptop import Laptop, call, reach

SUPPORT = """
CREATE TABLE ticket (id integer PRIMARY KEY, subject text, reset_token text);
CREATE TABLE message (id integer PRIMARY KEY, ticket integer REFERENCES ticket ON DELETE CASCADE, body text);
INSERT INTO ticket VALUES (1, 'Spam', 'hidden-value'), (2, 'Refund', NULL);
INSERT INTO message SELECT n, 1 + n / 13, 'text ' || n FROM generate_series(1, 14) n;
"""
ALL_ROWS = "SELECT t::text FROM ticket t UNION ALL SELECT m::text FROM message m ORDER BY 1"


@pytest.mark.behaviour("readme.database")
async def test_an_agent_deletes_rows_after_approval_and_undoes_it(pg, postgres_url, tmp_path):
    pg.sql(SUPPORT)
    before = pg.sql(ALL_ROWS)
    laptop = Laptop(tmp_path, REMIT_DATABASE_URL=postgres_url)
    laptop.remit("wrap", "shop", "--database", f"{pg.url}&user={pg.owner}", "--yes", PGPASSWORD=OWNER_PASSWORD)
    assert not (laptop.home / "remit.db").exists()

    def approve(status):
        shown = laptop.remit("approve", status["command_id"], "--show")
        signed = ("--hash", shown["content_hash"], "--operator-key", laptop.operator_key)
        laptop.remit("approve", status["command_id"], *signed)
        return str(shown)

    with laptop.up():
        async with laptop.client() as client:
            found = await call(
                client, "query_shop_sql", arguments={"sql": "SELECT id FROM ticket WHERE subject = 'Spam'"}
            )
            assert "[['1']]" in str(found)
            change = {"title": "Delete the spam", "statements": [{"sql": "DELETE FROM ticket WHERE id = 1", "rows": 1}]}
            status = await reach(client, await call(client, "propose_shop_sql", arguments=change), "AWAITING_APPROVAL")
            assert pg.sql(ALL_ROWS) == before
            page = await asyncio.to_thread(approve, status)
            assert "text 12" in page
            status = await reach(client, status, "SUCCESS")
            assert len(pg.sql(ALL_ROWS)) == len(before) - 13

            undo = await call(client, "propose_undo", command_id=status["command_id"])
            page += await asyncio.to_thread(approve, await reach(client, undo, "AWAITING_APPROVAL"))
            await reach(client, undo, "SUCCESS")
    assert pg.sql(ALL_ROWS) == before
    assert "hidden-value" not in page + str(status)
    files = [file for file in tmp_path.rglob("*") if file.is_file()]
    assert [file for file in files if OWNER_PASSWORD.encode() in file.read_bytes()] == []
