"""The schema and rows of two databases that differ only in their secrets.

A secret has the same length in both, and a digit, a small or a capital letter at the same places. All its characters
differ, and the secrets sort in the opposite order, so that any look at one gives different results.
"""

import json
import random
import string
from dataclasses import dataclass

from adapters.database.privacy.probes.rows import ROWS_MAX, SETTING_ROWS_MAX

SECRET_CHARS = 18
WEAK_SECRET_CHARS = 7
PADDING_WORDS = 10_000
DOCUMENT_TABLES = {
    "app": 0,
    "job": 0,
    "shard": 0,
    "archive": 0,
    "hook": 0,
    "event": ROWS_MAX + 20,
    "delivery": ROWS_MAX + 20,
}
"""Their numbers of ordinary rows before the last secrets.

`job` has no key, `shard` has partitions, `archive` has a long document, `hook` has unique URLs, and the first rows of
`event` have no secret.
"""
SETTINGS_TABLES = {"options": 0, "site_options": SETTING_ROWS_MAX + 20}
TYPED_TABLES = {"parcel": 0, "crate": ROWS_MAX + 20}
"""Their columns have the types of `typed_columns`."""
LAST_ID = 50_000
"""The rows after this ID follow the ordinary rows of a large table."""
SETUP_OPTIONS = ("--mask", "person.email")
_MIRRORED = str.maketrans(
    string.ascii_lowercase + string.ascii_uppercase + string.digits,
    string.ascii_lowercase[::-1] + string.ascii_uppercase[::-1] + string.digits[::-1],
)


@dataclass(frozen=True)
class Dialect:
    """The name is `pg`, `lite`, `mysql` or `mariadb`."""

    name: str

    @property
    def is_mysql(self):
        return self.name in ("mysql", "mariadb")

    def pick(self, *, pg=None, lite=None, my=None):
        return my if self.is_mysql else {"pg": pg, "lite": lite}[self.name]

    def quoted(self, name):
        mark = "`" if self.is_mysql else '"'
        return mark + name.replace(mark, mark * 2) + mark

    def text(self, value):
        return f"CAST({value} AS {'char' if self.is_mysql else 'text'})"

    def concat(self, *values):
        return f"concat({', '.join(values)})" if self.is_mysql else f"({' || '.join(values)})"


@dataclass(frozen=True)
class TypedColumn:
    """In `value`, `{}` stands for a pair such as `password=…` or a document. In `text`, it stands for the column."""

    type: str
    value: str
    is_document: bool = False
    text: str = "CAST({} AS text)"


def typed_columns(dialect):
    """Return the columns whose values are not plain text, by name."""
    if dialect.name == "lite":
        return {
            "body": TypedColumn("blob", "CAST({} AS blob)", is_document=True),
            "packet": TypedColumn("blob", "CAST(x'ff00' || {} AS blob)", text="hex({})"),
            "misfit": TypedColumn("integer", "{}", is_document=True),
        }
    if dialect.is_mysql:
        converted = "CONVERT({} USING utf8mb4)"
        return {
            "body": TypedColumn("blob", "{}", is_document=True, text=converted),
            "packet": TypedColumn("varbinary(99)", "concat(x'ff00', {})", text="hex({})"),
            "western": TypedColumn("text CHARACTER SET latin1", "concat('café ', {})", text=converted),
        }
    as_bytes = "convert_to({}, 'UTF8')"
    return {
        "body": TypedColumn("bytea", as_bytes, is_document=True, text="convert_from({}, 'UTF8')"),
        "packet": TypedColumn("bytea", f"'\\xff00'::bytea || {as_bytes}", text="encode({}, 'escape')"),
        "bodies": TypedColumn("bytea[]", f"ARRAY[{as_bytes}]", is_document=True, text="encode({}[1], 'escape')"),
        "args": TypedColumn("text[]", "ARRAY['run', '--' || {}, 'fast']", text="array_to_string({}, ' ')"),
        "configs": TypedColumn("jsonb[]", "ARRAY[{}::jsonb]", is_document=True),
        "step": TypedColumn("step", "ROW(1, {}, 3)::step"),
        "words": TypedColumn("tsvector", "{}::tsvector"),
    }


def dialect_of(db):
    return Dialect(db.server.product if db.is_mysql else "pg" if db.is_postgresql else "lite")


def secret(label, *, is_second=False):
    """It starts with a letter before `m` or with 3 in the first database, and after `m` or with 6 in the second."""
    chance = random.Random(label)
    alphabets = (string.ascii_lowercase, string.digits, string.ascii_uppercase)
    rest = "".join(chance.choice(alphabets[place % 3]) for place in range(1, SECRET_CHARS))
    text = chance.choice("bcdfghjk") + rest
    if label.endswith(" 3"):
        text = f"3{text[0]}{text[2:]}"
    if label.endswith("token 2"):
        text = text[:WEAK_SECRET_CHARS]
    return text.translate(_MIRRORED) if is_second else text


def script(dialect, *, is_second):
    def hidden(*label):
        return secret(" ".join(map(str, label)), is_second=is_second)

    statements = [*_tables(dialect)]
    for table, ordinary in DOCUMENT_TABLES.items():
        rows = [_document_row(key) for key in range(1, max(ordinary, 12) + 1)]
        for key in () if table == "event" else (2, 3):
            rows[key - 1] = _secret_row(table, key, hidden)
        rows += [_secret_row(table, LAST_ID + 1, hidden), _secret_row(table, LAST_ID + 2, hidden)]
        rows += [_document_row(2)] if table == "job" else []
        statements.append(_insert(table, [*rows, _document_row(LAST_ID + 3)]))
    for table, ordinary in SETTINGS_TABLES.items():
        rows = [(1, "title", "My site", "y"), (4, "page_size", "25", "n")]
        rows += [(key, f"widget_{key}", "left", "n") for key in range(5, 12)]
        rows += [(key, f"w{key}", "", "n") for key in range(12, ordinary)]  # empty values take no time to judge
        rows += [
            (0, "client_secret", hidden(table, "client", 3), "y"),
            (2, "smtp_password", hidden(table, "password", 2), "y"),
            (3, "mail", _config(table, 3, hidden), "y"),
            (LAST_ID + 1, "payment_api_key", hidden(table, "password", LAST_ID + 1), "n"),
            (LAST_ID + 2, "backup", _config(table, LAST_ID + 2, hidden), "n"),
        ]
        statements.append(_insert(table, sorted(rows)))
    for table, ordinary in TYPED_TABLES.items():
        statements += _typed_table(dialect, table, ordinary, hidden)
    people = [
        (key, name, f"{hidden('person', 'email', key)}@mail.example", hidden("person", "password", key), "none")
        for key, name in enumerate(("Ann", "Bob", "Cy"), 1)
    ]
    statements.append(_insert("person", people))
    statements.append(
        _insert(dialect.quoted("Odd Name"), [(key, _config("odd", key, hidden), "none") for key in (2, 3)])
    )
    statements.append(_insert("memo", [(1, "first"), (2, "second"), (3, "third"), (LAST_ID + 1, "last")]))
    return ";\n".join([*statements, *_derived(dialect)])


def _tables(dialect):
    document = dialect.pick(pg="jsonb", lite="text", my="json")
    array = dialect.pick(pg="json", lite="json", my="json")
    for table in DOCUMENT_TABLES:
        columns = f"name varchar(50), config {document}, headers {array}, url text, note text"
        if table == "hook":
            columns = columns.replace("url text", "url varchar(100) UNIQUE")
        key = "" if table == "job" else " PRIMARY KEY"
        partitions = dialect.pick(pg=" PARTITION BY RANGE (id)", lite="", my=" PARTITION BY HASH (id)")
        yield f"CREATE TABLE {table} (id integer{key}, {columns}){partitions if table == 'shard' else ''}"
    if dialect.name == "pg":
        yield "CREATE TABLE shard_rest PARTITION OF shard DEFAULT"
        yield "CREATE TYPE step AS (place integer, line text, tries integer)"
    yield "CREATE TABLE app_copy (id integer PRIMARY KEY, name text, config json, headers json, url text, note text)"
    for table in SETTINGS_TABLES:
        columns = "option_name varchar(50) UNIQUE, option_value text, note text"
        yield f"CREATE TABLE {table} (id integer PRIMARY KEY, {columns})"
    yield "CREATE TABLE person (id integer PRIMARY KEY, name text, email text, password text, note text)"
    columns = f"{dialect.quoted('Con Fig')} {document}, note text"
    yield f"CREATE TABLE {dialect.quoted('Odd Name')} (id integer PRIMARY KEY, {columns})"
    yield "CREATE TABLE memo (id integer PRIMARY KEY, body text)"


def _typed_table(dialect, table, ordinary, hidden):
    columns = typed_columns(dialect)
    declared = ", ".join(f"{name} {column.type}" for name, column in columns.items())
    yield f"CREATE TABLE {table} (id integer PRIMARY KEY, {declared}, note text)"
    rows = []
    for key in (*range(1, max(ordinary, 30) + 1), LAST_ID + 1, LAST_ID + 2):
        name, word = ("password", hidden(table, "password", key)) if key in (2, 3) or key > LAST_ID else ("a", "b")
        texts = {False: f"'{name}={word}'", True: f"'{json.dumps({'host': 'db.example', name: word})}'"}
        values = ", ".join(column.value.format(texts[column.is_document]) for column in columns.values())
        rows.append(f"({key}, {values}, 'none')")
    yield f"INSERT INTO {table} VALUES {', '.join(rows)}"


def _derived(dialect):
    """Yield what a statement can read in place of a table."""
    for table in (*DOCUMENT_TABLES, *SETTINGS_TABLES):
        yield f"CREATE VIEW {table}_view AS SELECT * FROM {table}"
        yield f"CREATE VIEW {table}_outer_view AS SELECT * FROM {table}_view WHERE id > 0"
        if dialect.name == "pg":
            body = f"SELECT * FROM {table}"
            yield f"CREATE FUNCTION {table}_rows() RETURNS SETOF {table} STABLE LANGUAGE sql AS '{body}'"
    yield "CREATE VIEW app_report AS SELECT id, name AS label, config AS body, headers AS sent, url AS target FROM app"
    yield "CREATE VIEW option_report AS SELECT id, option_name AS label, option_value AS shown FROM options"
    member = dialect.pick(
        pg="config ->> '{}'", lite="config ->> '$.{}'", my="json_unquote(json_extract(config, '$.{}'))"
    )
    members = f"{member.format('host')} AS host, {member.format('password')} AS word"
    yield f"CREATE VIEW app_members AS SELECT id, {members} FROM app"
    if dialect.name == "pg":
        yield "CREATE MATERIALIZED VIEW app_snapshot AS SELECT * FROM app"
        body = "SELECT config FROM app WHERE id = $1"
        yield f"CREATE FUNCTION config_of(integer) RETURNS jsonb STABLE LANGUAGE sql AS '{body}'"
        body = "BEGIN RETURN (SELECT option_value FROM options WHERE id = $1); END"
        yield f"CREATE FUNCTION option_of(integer) RETURNS text LANGUAGE plpgsql AS '{body}'"
        yield "ANALYZE"
    if dialect.is_mysql:  # InnoDB would count the rows some seconds later, and until then choose other plans
        yield f"ANALYZE TABLE {', '.join([*DOCUMENT_TABLES, *SETTINGS_TABLES, *TYPED_TABLES, 'person', 'memo'])}"


def _document_row(key):
    if key > 12 and key < LAST_ID:
        return key, "bulk", '{"host": "a"}', "[]", "https://a.example", "none"
    config = json.dumps({"host": f"db{key}.example", "port": 5000 + key % 100})
    headers = json.dumps([{"name": "Accept", "value": "text/plain"}, {"name": "Accept-Language", "value": "en"}])
    return key, f"plain {key}", config, headers, f"https://www{key}.example/feed", "none"


def _secret_row(table, key, hidden):
    authorization = {"name": "Authorization", "value": f"Bearer {hidden(table, 'header', key)}"}
    headers = json.dumps([authorization, {"name": "Accept-Language", "value": "de"}])
    # No mask can hide the order of an index, as the manual says. So unique URLs differ before their secrets.
    user = f"app{key}" if table == "hook" else "app"
    url = f"https://{user}:{hidden(table, 'url', key)}@www{key}.example/feed"
    return key, f"private {key}", _config(table, key, hidden), headers, url, "none"


def _config(table, key, hidden):
    auth = {"user": "app", "token": hidden(table, "token", key)}
    password = hidden(table, "password", key)
    feed = f"https://app:{hidden(table, 'feed', key)}@feed.example"
    padding = {"a": "words " * PADDING_WORDS} if (table, key) == ("archive", 2) else {}
    ordinary = {"host": f"db{key}.example", "port": 5000 + key % 100}
    return json.dumps(padding | ordinary | {"password": password, "auth": auth, "feed": feed})


def _insert(table, rows):
    values = (", ".join(f"'{value}'" if isinstance(value, str) else str(value) for value in row) for row in rows)
    return f"INSERT INTO {table} VALUES ({'), ('.join(values)})"
