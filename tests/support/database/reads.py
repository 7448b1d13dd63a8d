"""Calls the database connector's read tools directly."""

from types import SimpleNamespace

import pytest

from adapters.database.connection.client import Database
from adapters.database.reads.query import Query, run_query
from adapters.database.reads.schema import SchemaQuery, read_schema
from adapters.database.settings import Settings
from execution.intents.model import Rejected
from server.configuration.loader import load_config
from server.intents.places import validated_places

USERS = """
CREATE TABLE users (id integer PRIMARY KEY, name text NOT NULL, pin text);
INSERT INTO users VALUES (1, '100% Ann', 'hidden-value');
"""
COUNTING = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n {}) "


def endless(db):
    """Return the start of a query with a table `n` that is too long to read. MySQL limits a recursion's depth."""
    if db.is_mysql:
        copies = ", ".join(f"k AS k{number}" for number in range(5))
        counted = "k(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k WHERE i < 900)"
        return f"WITH RECURSIVE {counted}, n AS (SELECT k0.i FROM {copies}) "
    return COUNTING.format("")


async def query(client, sql):
    return await run_query(SimpleNamespace(client=client, args=Query(sql=sql)))


async def schema(client, tables=""):
    return await read_schema(SimpleNamespace(client=client, args=SchemaQuery(tables=tables)))


async def refusal(client, sql):
    with pytest.raises(Rejected) as caught:
        await query(client, sql)
    return caught.value


def client_of(desk, db):
    db.clients.append(Database(validated_places(load_config(desk.home), "shop", Settings)["default"].settings))
    return db.clients[-1]


def member(db, key):
    if db.is_postgresql:
        return f"config ->> '{key}'"
    return f"json_unquote(json_extract(config, '$.{key}'))" if db.is_mysql else f"config ->> '$.{key}'"
