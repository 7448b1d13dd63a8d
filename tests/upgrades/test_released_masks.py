"""More is hidden than in 0.11.0. What that release left waiting still runs, and doctor names what setup missed."""

import json
import tomllib

import pytest

from tests.adapters.database.conftest import db as db
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import my as my
from tests.adapters.database.conftest import mysql_servers as mysql_servers
from tests.adapters.database.conftest import new_mysql_bed as new_mysql_bed
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.wrapping import change, doctors_warnings, section, target, wrapped
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.nested_secrets import PASSWORD, SEED
from tests.support.sampling import sampled
from tests.system.integration.plans.conftest import Notes
from tests.upgrades.connector_history import undo_all, upgraded, wrapped_home

pytestmark = [
    pytest.mark.xdist_group(__name__),
    pytest.mark.services,
    pytest.mark.parametrize("release", ["2fd7ef6e"], indirect=True),
]
STATES = ("done", "undoing", "waiting")


def settings(color, password=PASSWORD):
    return {"color": color, "passwords": {"admin": password}, "twofa_key": SEED}


async def test_edits_of_files_with_nested_secrets_finish_and_are_undone(release, tmp_path):
    notes = Notes(tmp_path / "notes")
    notes.folder.mkdir()
    original = {f"{name}.json": json.dumps(settings("red"), indent=2) for name in STATES}
    calls = {}
    for name, text in original.items():
        (notes.folder / name).write_text(text)
        calls[name] = ("files_write_file", notes.write(name, json.dumps(settings("blue"), indent=2))["arguments"])
    old = wrapped_home(release, tmp_path, "files", "--profile", "--", *notes.server)
    async with upgraded(old, calls) as (agent, finished):
        await undo_all(agent, finished)
    assert notes.files() == original


async def test_calls_of_an_api_with_nested_secrets_finish_and_are_undone(release, api, tmp_path):
    objects = [settings("red") for _ in range(4)]
    for number, stored in enumerate(objects):

        def patch(request, stored=stored):
            stored.update(json.loads(request.body))
            return 200, stored

        api.routes[f"GET /apps/{number}"] = lambda _, stored=stored: (200, stored)
        api.routes[f"PATCH /apps/{number}"] = patch
    fields = {"color": {"type": "string", "nullable": True}, "passwords": {"type": "object"}}
    body = {"content": {"application/json": {"schema": {"type": "object", "properties": fields}}}}
    operations = {
        "parameters": [{"name": "id", "in": "path", "required": True, "schema": {"type": "integer"}}],
        "get": {"operationId": "get_app"},
        "patch": {"operationId": "edit_app", "requestBody": body},
    }
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/apps/{id}": operations}}))
    old = wrapped_home(release, tmp_path, "apps", "--openapi", description, "--url", api.url)
    # Without a pair, the whole result of the comparison guards the write. It also has a schema to keep its hash.
    file = old.path / "intents/apps.toml"
    schema = {"type": "object", "properties": {"id": {"type": "integer", "nullable": True}, "body": {}}}
    file.write_text(f"""{file.read_text()}
[tools.set_app]
mode = "ask"
description = ""
input_schema = '{json.dumps(schema)}'
request = "PATCH /apps/${{args.id}}"
json = "${{args.body}}"
current = {{ request = "GET /apps/${{args.id}}", proposed = "args.body" }}
""")
    assert "pair" in tomllib.loads(file.read_text())["tools"]["edit_app"]
    sent = {"color": "blue", "passwords": {"admin": "An0ther-one"}}
    calls = {name: ("apps_edit_app", {"id": number, "body": sent}) for number, name in enumerate(STATES)}
    calls["waiting without a pair"] = ("apps_set_app", {"id": 3, "body": settings("blue")})
    async with upgraded(old, calls) as (agent, finished):
        del finished["waiting without a pair"]
        await undo_all(agent, finished)
    assert objects == [*[settings("red")] * 3, settings("blue")]


@pytest.mark.parametrize("db", sampled(["lite", "mariadb"], full=["lite", "pg", "mysql", "mariadb"]), indirect=True)
async def test_doctor_names_what_setup_left_readable_and_changes_finish(release, db, tmp_path):
    db.sql(
        """
        CREATE TABLE salaries (id integer PRIMARY KEY, amount integer);
        CREATE TABLE salary_history (id integer, amount integer, note text);
        CREATE TABLE diagnoses (id integer PRIMARY KEY, finding text);
        CREATE TABLE diagnosis_log (id integer, finding text, note text);
        CREATE TABLE users (id integer PRIMARY KEY, name text, twofa_key text, profile text);
        INSERT INTO users VALUES (0, 'Ann', 'none', '{"twofa_key": "none yet"}'), (1, 'Bob', 'none', NULL),
          (2, 'Eve', 'none', '{"twofa_key": "none yet"}')"""
    )
    before = db.sql("SELECT * FROM users ORDER BY id")
    options = ("--leave-out", "salaries.amount", "--leave-out", "diagnoses")
    old = wrapped_home(release, tmp_path, "shop", "--database", target(db), *options)
    desk = WrapDesk(old.path)
    chosen = set(section(desk)["leave_out"])
    assert len(chosen) == 2
    update = "UPDATE users SET name = 'New' WHERE id = {}"
    calls = {name: ("shop_sql", change(update.format(number))) for number, name in enumerate(STATES)}
    missed = {"salary_history.amount", "diagnosis_log.finding", "users.twofa_key"}
    async with upgraded(old, calls) as (agent, finished):
        await undo_all(agent, finished)
        for table, column in (name.split(".") for name in missed if db.is_sqlite):  # the first call hides them
            result = await agent.read("shop_sql", sql=f"SELECT {column} FROM {table}")
            assert result["untrusted"].get("code") in ("permission_denied", "left_out"), result
    assert db.sql("SELECT * FROM users ORDER BY id") == before

    if not db.is_sqlite:
        warning = (await doctors_warnings(desk))["secret_column_readable"]
        assert [name for name in missed if name not in warning] == []
        assert ("remit wrap" in warning, ".note" in warning) == (True, False)
    await wrapped(desk, db)
    assert {entry.partition(".")[2] for entry in set(section(desk)["leave_out"]) - chosen} == missed
    assert "secret_column_readable" not in await doctors_warnings(desk)
