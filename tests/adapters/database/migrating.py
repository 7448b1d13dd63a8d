"""A running Remit whose worker looks for migrations when the test says so."""

from contextlib import asynccontextmanager

from execution.store.access import changes
from execution.store.fleet import conditions
from server.jobs.schema_watch import SchemaWatch
from tests.adapters.database.wrapping import change, rows_as
from tests.support.connectors import ConnectorAgent

HASH = "$2b$12$R9h/cIPz0gi.URNNX3kh2OPST9/PgBkqquzi.Ss7KIUgO2t0jWMUW"


class FollowingAgent(ConnectorAgent):
    async def follow(self):
        """Take one turn of the worker's job, and return what it asks of a person."""
        await SchemaWatch(self.installation, self.ports).check()
        report = await self.installation.store.read(lambda conn: conditions.find(conn, "shop", "default", "schema"))
        return f"{report.cause} {report.fix}" if report else ""

    async def activity(self):
        entries = await self.installation.store.read(lambda conn: changes.recent(conn, 100))
        return [entry.details for entry in entries if entry.action == "follow migration"]

    async def rows(self, sql):
        """Return a query's rows, or the code of its refusal."""
        result = (await self.read("shop_sql", sql=sql))["untrusted"]
        return result["code"] if result.get("is_error") else result["rows"]

    async def change(self, sql, rows=1):
        proposed = await self.propose("shop_sql", change(sql, rows))
        assert proposed["state"] != "FAILED", proposed
        done = await self.approve(proposed)
        assert done["state"] == "SUCCESS", done
        return done

    async def take_back(self, status):
        proposed = await self.propose_undo(status)
        assert proposed.get("state") not in (None, "FAILED"), proposed
        undone = await self.approve(proposed)
        assert undone["state"] == "SUCCESS", undone
        return undone


@asynccontextmanager
async def running(desk):
    async with desk.serving("--uses", "200") as served:
        yield FollowingAgent(desk, served.send, served.tools, served.installation, served.ports)


async def audit(desk):
    """Return the code of each finding by its command."""
    report = (await desk.asks("audit")).document
    return {finding["command_id"]: finding["code"] for finding in report["findings"]}


async def assert_hidden(agent, db, *queries):
    for sql in queries:
        assert await agent.rows(sql) in ("permission_denied", "left_out"), sql
        if not db.is_sqlite:
            assert rows_as(agent.desk, db, "reader", sql) == "denied", sql
