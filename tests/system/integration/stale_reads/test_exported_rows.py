"""The agent has not seen the rows of an export, so it neither stops a write nor clears one."""

from tests.support.stale_reads import journal, let_pass, rows

ROW = "SELECT * FROM product WHERE id = 1"


async def test_an_export_does_not_count_as_a_read(desk, lite):
    async with rows(desk, lite) as system:
        await system.read(1)
        system.edit(1, "stock = 8")
        refused = await system.write(1, "stock = 7")
        assert refused["error_code"] == "changed_since_read"
        export = await system.agent.read("shop_sql", sql=ROW, export=True)
        assert (await system.write(1, "stock = 7"))["command_id"] == refused["command_id"]
        assert (await system.write(1, "stock = 6"))["error_code"] == "changed_since_read"
        based = await system.write(1, "stock = 5", based_on=[export["command_id"]])
        assert based["error_code"] == "based_on_unusable"
        assert system.value(1, "stock") == 8

        await system.agent.read("shop_sql", sql=ROW.replace("= 1", "= 2"), export=True)
        system.edit(2, "stock = 8")
        assert (await system.write(2, "stock = 7"))["state"] == "SUCCESS"
        await let_pass(desk, 1.1)
        assert journal(desk, "SELECT count(*) FROM reads WHERE digests IS NOT NULL") == [(1,)]
