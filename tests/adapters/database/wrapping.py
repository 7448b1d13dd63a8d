"""Runs `remit wrap shop --database` and `remit doctor` in a test's home, and looks at what they did."""

import tomllib
from urllib.parse import quote

import psycopg
import pymysql

from adapters.database.postgresql.setup.url import connection_parameters
from adapters.database.setup.url import parse_target
from tests.adapters.database.beds import OWNER_PASSWORD
from tests.testbeds.mysql_server import run_script


def parameters_of(pasted):
    return connection_parameters(parse_target(pasted).text)


def target(db, url=None):
    if db.is_sqlite:
        return str(db.path)
    login = f"{db.owner}:{quote(OWNER_PASSWORD, safe='')}"
    return (url or db.url).replace("postgresql://", "postgres://").replace("://", f"://{login}@", 1)


async def wrap(desk, db, *options, url=None, as_json=True):
    return await desk.asks("wrap", "shop", "--database", target(db, url), "--yes", *options, as_json=as_json)


async def wrapped(desk, db, *options, url=None):
    done = await wrap(desk, db, *options, url=url)
    assert done.code == 0, done.stdout
    return done.document


def section(desk):
    return tomllib.loads(desk.settings.read_text()).get("intent", {}).get("shop")


def rows_as(desk, db, login, sql):
    """Connect without Remit, so that only the grants apply."""
    password = (desk.home / f"secrets/shop.{login}_password").read_text().strip()
    if db.is_mysql:
        return _mysql_rows(db, section(desk)[login], password, sql)
    with psycopg.connect(db.url, user=section(desk)[login], password=password) as connection:
        try:
            cursor = connection.execute(sql)
        except psycopg.errors.InsufficientPrivilege:
            return "denied"
        return cursor.fetchall() if cursor.description else []


def _mysql_rows(db, user, password, sql):
    with db.server.connect(db.name, user=user, password=password) as connection:
        try:
            return run_script(connection, sql)
        except pymysql.OperationalError as error:
            if "command denied" not in str(error):
                raise
            return "denied"


def traces(db):
    """Return what setup has left in the database. Other tests' logins have no rights in it."""
    if db.is_sqlite:
        return db.sql("SELECT name FROM sqlite_master WHERE name LIKE 'remit%'")
    if db.is_mysql:
        routines = db.sql("SELECT routine_name FROM information_schema.routines WHERE routine_schema = DATABASE()")
        return db.sql("SHOW TABLES LIKE 'remit%'") + routines + sorted(db.wrapped_logins() - db.earlier_logins)
    return db.sql(
        "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'remit%' "
        "UNION SELECT rolname FROM pg_roles WHERE rolname LIKE 'remit_shop%' AND oid > current_user::regrole::oid"
    )


async def doctors_warnings(desk):
    """Return the details of the connector's warnings and problems by their codes."""
    await desk.asks("ls")  # initializes the journal, without which the doctor contacts no system
    symptoms = [each for each in (await desk.asks("doctor")).document["symptoms"] if each["subject"] == "shop"]
    assert symptoms
    found = {}
    for each in symptoms:
        if each["severity"] != "fine":
            found[each["code"]] = found.get(each["code"], "") + each["detail"]
    return found


def change(sql, rows=1):
    return {"title": "A change", "statements": [{"sql": sql, "rows": rows}]}


async def unwrap(desk, db):
    """Run the SQL that `remit unwrap` prints, as the owner, and return it."""
    done = await desk.asks("unwrap", "shop", "--yes", as_json=False)
    script = "\n".join(line for line in done.stdout.splitlines() if line.endswith(";"))
    if db.is_mysql:
        assert _mysql_rows(db, db.owner, OWNER_PASSWORD, script) == []
    else:
        db.sql(script)
    return script
