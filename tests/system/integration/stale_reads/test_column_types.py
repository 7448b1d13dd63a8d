"""A read spells some values differently from a preview. Only a real change may stop a write, and each one must."""

import pytest

from tests.support.connectors import message
from tests.support.stale_reads import rows

pytestmark = pytest.mark.slow

TIMES = "'2024-03-01 10:00:00.250' | '2025-07-01 11:00:00'"
NUMBERS = "1.1 | 123456.789"
POSTGRESQL = f"""
smallint | 1 | 2
bigint | 9007199254740993 | 9007199254740992
numeric(8,2) | 1.5 | 2
real | {NUMBERS}
double precision | 1e300 | 'NaN'
money | 1.5 | 2
boolean | true | false
char(5) | 'ab' | 'cd'
varchar(9) | 'a ' | 'a'
text | '' | NULL
name | 'a' | 'b'
"char" | 'a' | 'b'
bytea | '\\x00ff' | '\\x01'
date | '2024-01-01' | 'infinity'
time | '10:00' | '11:00:00.5'
timetz | '10:00+02' | '11:00+03'
timestamp | {TIMES}
timestamptz | {TIMES}
interval | '1 day 2 hours' | '3 months'
uuid | 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11' | 'b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'
inet | '10.0.0.1' | '::1'
cidr | '10.0.0.1/32' | '10.1.0.0/16'
macaddr | '08:00:2b:01:02:03' | '08:00:2b:01:02:04'
bit(3) | B'101' | B'001'
varbit | B'1' | B'01'
json | '[1,  2]' | '[3]'
jsonb | '[1,  2.50]' | 'null'
xml | '<?xml version="1.0"?><a/>' | '<b/>'
integer[] | ARRAY[1, 2] | ARRAY[3]
boolean[] | ARRAY[true] | ARRAY[false]
point | '(1,2)' | '(3,4.5)'
int4range | '[1,5]' | 'empty'
tsvector | 'a b' | 'c'
mood | 'sad' | 'glad'
host | '10.0.0.1' | '10.0.0.2'
pair | '(t,10.0.0.1)' | '(f,)'
"""
POSTGRESQL_TYPES = (
    "CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN host AS inet; CREATE TYPE pair AS (a boolean, b inet);"
)
MYSQL = f"""
tinyint(1) | 1 | 0
int(5) zerofill | 7 | 8
bigint unsigned | 18446744073709551615 | 1
decimal(8,2) zerofill | 1.5 | 2
float | {NUMBERS}
float(7,2) | 1.1 | 2
double | 1e300 | 0.1
bit(9) | 257 | 1
year | 2024 | 2025
char(5) | 'ab' | 'cd'
varchar(9) character set latin1 | 'é ' | 'é'
text | '' | NULL
binary(3) | X'00FF' | 'abc'
varbinary(9) | 'abc' | X'FF'
blob | X'00' | 'text'
enum('a','b') | 'a' | 'b'
set('a','b') | 'b,a' | ''
date | '2024-01-01' | '2025-01-01'
time(3) | '-10:00:00.5' | '11:00:00'
datetime(3) | {TIMES}
timestamp(3) NULL | {TIMES}
json | '[1,  2.50]' | 'null'
point | ST_GeomFromText('POINT(1 2)') | ST_GeomFromText('POINT(3 4)')
"""
MARIADB = """
uuid | 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11' | 'b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'
inet6 | '::1' | '::2'
"""
SQLITE = f"""
integer | 9007199254740993 | 9007199254740992
real | 0.1 | 9e999
real | 1 | 1e300
numeric | 1.50 | 'word'
text | '' | NULL
text | 'a ' | 'a'
blob | X'00ff' | 'text'
boolean | true | false
datetime | {TIMES}
"""


async def unguarded_types(desk, db, table, preamble=""):
    """Row 1 stays as it was read. Each other row gets an edit of one column after the read."""
    types = [line.split(" | ") for line in table.splitlines() if line]
    columns = ", ".join(f"c{index} {kind}" for index, (kind, _, _) in enumerate(types, start=2))
    first = ", ".join(value for _, value, _ in types)
    values = ", ".join(f"({number}, {first})" for number in range(1, len(types) + 2))
    schema = f"{preamble} CREATE TABLE product (id integer PRIMARY KEY, {columns}); INSERT INTO product VALUES {values}"
    async with rows(desk, db, schema=schema) as system:
        assert "untrusted" in await system.read(0, "SELECT * FROM product")
        everything = ", ".join(f"c{index} = {other}" for index, (_, _, other) in enumerate(types, start=2))
        status = await system.write(1, everything)
        assert status["state"] == "SUCCESS", status
        status = await system.write(1, ", ".join(f"c{index} = NULL" for index in range(2, len(types) + 2)))
        assert status["state"] == "SUCCESS", status

        unguarded = []
        for number, (kind, original, other) in enumerate(types, start=2):
            system.edit(number, f"c{number} = {other}")
            status = await system.write(number, f"c{number} = {original}")
            if status.get("error_code") != "changed_since_read" or f"c{number} of product {number}" not in message(
                status
            ):
                unguarded.append(kind)
    return unguarded


@pytest.mark.services
async def test_postgresql(desk, pg):
    assert await unguarded_types(desk, pg, POSTGRESQL, POSTGRESQL_TYPES) == []


async def test_mysql_and_mariadb(desk, my, request):
    assert (
        await unguarded_types(desk, my, MYSQL + (MARIADB if request.node.callspec.params["my"] == "mariadb" else ""))
        == []
    )


async def test_sqlite(desk, lite):
    assert await unguarded_types(desk, lite, SQLITE) == []
