"""A refusal must not reveal a value that agents cannot read, or tell a right guess of it from a wrong one."""

import pytest

from remit import Replacements
from tests.support.connectors import message
from tests.support.stale_reads import forget_reads, rows

pytestmark = pytest.mark.slow

SCHEMA = """
CREATE TABLE product (id integer PRIMARY KEY, stock integer, email varchar(60), pin varchar(60), url varchar(90));
INSERT INTO product VALUES {rows};
""".format(rows=", ".join(f"({n}, 10, 'old-mail', 'old-pin', 'plain')" for n in range(1, 20)))
OPTIONS = ("--mask", "product.email", "--leave-out", "product.pin")
SECRET = "Zk29xQ7pLm4v"
WRONG = "Bv71nW3rTy8c"
VALUES = {"email": "{}", "pin": "{}", "url": "postgres://app:{}@db/x"}
READ = ("read", "SELECT id, stock, email, url FROM product WHERE id = {n}")


def guessing(column, guess):
    """Return the steps after the edit. Each would clear the write if Remit compared the guess with the stored value."""
    return {
        "written": [("write", f"{column} = '{guess}'")],
        "selected": [
            ("read", f"SELECT id, '{guess}' AS {column} FROM product WHERE id = {{n}}"),
            ("write", f"{column} = 'mine'"),
        ],
    }


async def response(system, number, column, steps):
    forget_reads(system.agent.desk)
    edit = ("edit", f"{column} = '{VALUES[column].format(SECRET)}'")
    status = await system.play(number, [READ, edit, *steps])
    if status["state"] != "SUCCESS":
        assert SECRET not in str(status)
    return status.get("error_code") or status["state"], message(status).replace(str(number), "N")


async def test_a_right_guess_gets_the_same_response_as_a_wrong_one(desk, any_db):
    numbers = iter(range(1, 20))
    found = {}
    async with rows(desk, any_db, *OPTIONS, schema=SCHEMA) as system:
        for column, value in VALUES.items():
            right, wrong = (guessing(column, value.format(each)) for each in (SECRET, WRONG))
            for way in right:
                first, second = [await response(system, next(numbers), column, each[way]) for each in (right, wrong)]
                assert first == second, (column, way)
                found[column, way] = first[0]
    assert {code for (column, _), code in found.items() if column != "pin"} == {"changed_since_read"}


async def test_a_pseudonym_guards_its_value_until_it_is_read_again(desk, lite):
    async with rows(desk, lite, *OPTIONS, schema=SCHEMA) as system:
        refused = await system.play(1, [READ, ("edit", "email = 'theirs'"), ("write", "email = 'mine'")])
        assert refused["error_code"] == "changed_since_read"
        again = ("read", message(refused).partition("Read again with: ")[2])
        await system.play(1, [again])
        for value in ("mine", "also mine"):
            await system.agent.approve(await system.write(1, f"email = '{value}'"))
            assert system.value(1, "email") == value


async def test_the_record_of_a_write_has_only_values_that_agents_can_read(desk, lite, monkeypatch):
    records = []
    store = Replacements.stored_record
    monkeypatch.setattr(Replacements, "stored_record", lambda *both: records.append(store(*both)) or records[-1])
    async with rows(desk, lite, *OPTIONS, schema=SCHEMA) as system:
        system.edit(1, f"stock = 4711, url = '{VALUES['url'].format(SECRET)}'")
        await system.write(1, "DELETE FROM product WHERE id = {n}")
    assert "4711" in records[0]
    assert not [each for each in (SECRET, "old-mail", "old-pin") if each in str(records)]
