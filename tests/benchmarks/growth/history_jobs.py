"""Jobs whose cost may depend on earlier calls. Each gets a new home for each size, and leaves its calls there."""

from tests.benchmarks.growth import inputs
from tests.benchmarks.growth.database_jobs import new_table, propose
from tests.support.stale_reads import let_pass

REPEATS = 3


async def after_reads(watch, count, hours):
    """The read of the written row is the oldest, so the search for it meets all others."""
    table, _ = new_table(watch, count)
    for row in range(1, count + 1):
        assert "untrusted" in await watch.agent.read("shop_sql", sql=f"SELECT * FROM {table} WHERE id = {row}")
    if hours:
        await let_pass(watch.desk, hours)
    for number in range(REPEATS + 1):
        with watch.stage("propose" if number else "first"):
            status = await propose(watch, f"UPDATE {table} SET field_0 = 'new {number}' WHERE id = 1", 1)
        assert status["state"] == "AWAITING_APPROVAL", status


async def after_writes(watch, count):
    table, _ = new_table(watch, count)
    for row in range(1, count + 1):
        status = await propose(watch, f"UPDATE {table} SET field_0 = 'new' WHERE id = {row}", 1)
        assert (await watch.agent.approve(status))["state"] == "SUCCESS"
    with watch.stage("read"):
        await watch.agent.send("query_command_status", {})
    await watch.open_pages("/", "/history", f"/history?name={table}")
    with watch.stage("export"):
        assert (await watch.console.get("/history.csv")).text.count("changed") >= count
    await watch.run_command("ls")
    await watch.run_command("history", table)


async def changes_of_row(watch, rows):
    table, _ = new_table(watch, rows)
    for number in range(REPEATS):
        status = await propose(watch, f"UPDATE {table} SET field_0 = 'new {number}' WHERE id > 0", rows)
        assert (await watch.agent.approve(status))["state"] == "SUCCESS"
    with watch.stage("read"):
        found = await watch.agent.send("query_command_status", {"changes": f"{table} {rows}"})
    assert len(found["untrusted"]["changes"]) == REPEATS, found


async def waiting_edits(watch, count):
    lines = inputs.sentences(1000)
    for _ in range(count):
        path = watch.folder / "notes" / f"{watch.new_name()}.txt"
        path.write_text("\n".join(lines))
        arguments = {"path": str(path), "content": "\n".join(inputs.edited(lines, 50))}
        with watch.stage("propose"):
            assert (await watch.agent.propose("notes_write_file", arguments))["state"] == "AWAITING_APPROVAL"
    await watch.open_pages("/")
    await watch.run_command("ls")


JOBS = {
    "recent reads, calls": (100, lambda watch, n: after_reads(watch, n, hours=0)),
    "reads of 2 hours ago, calls": (100, lambda watch, n: after_reads(watch, n, hours=2)),
    "finished writes, calls": (10, after_writes),
    "past changes, rows": (100, changes_of_row),
    "waiting edits of 60 KB, calls": (2, waiting_edits),
}
