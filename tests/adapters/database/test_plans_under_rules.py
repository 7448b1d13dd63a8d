"""A rule tests the facts of each statement of a plan."""

from tests.adapters.database.wrapping import wrapped
from tests.support.connectors import call, connected
from tests.support.stale_reads import PRODUCTS, sql_call

STOCK = ("statements=update", "tables=product", "columns=product.stock", "rows=1..1")


def updates(*changes):
    return [call("shop_sql", **sql_call(number, assignment)) for number, assignment in changes]


async def test_a_plan_starts_only_if_every_statement_is_within_the_rules_facts(desk, lite):
    lite.sql(PRODUCTS)
    await wrapped(desk, lite)
    facts = [word for fact in STOCK for word in ("--fact", fact)]
    added = await desk.asks("rule", "add", "stock", "--system", "shop.sql", "--count", "9", "--plans", *facts)
    assert added.code == 0, added.stdout
    async with connected(desk, "--allow-rules") as agent:
        await agent.read("shop_sql", sql="SELECT * FROM product WHERE id < 3")
        covered = await agent.plan(*updates((1, "stock = stock + 1"), (1, "stock = 20"), (2, "stock = 7")))
        assert covered["state"] == "SUCCESS", covered
        assert covered["approval"]["rule_signed_by"] == "olivia"
        other = await agent.plan(*updates((3, "stock = 1"), (3, "price = 1")))
    assert other["state"] == "AWAITING_APPROVAL"
    assert "this value of columns" in other["approval"]["why_manual"]
    assert [stock for (stock,) in lite.sql("SELECT stock FROM product WHERE id < 4 ORDER BY id")] == [20, 7, 10]
