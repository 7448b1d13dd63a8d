"""Draws reads and writes over the schema of `twin_data`.

A statement takes a value from a source, passes it through some carriers such as subqueries, applies functions to it,
and ends in a use that lets the result, the order, a count or an error depend on it. No statement contains a whole
secret, because a test of one for equality is allowed.
"""

import random
from dataclasses import dataclass, replace

from adapters.database.privacy.masks import PSEUDONYM
from tests.adapters.database.privacy.twin_data import (
    DOCUMENT_TABLES,
    LAST_ID,
    SETTINGS_TABLES,
    TYPED_TABLES,
    secret,
    typed_columns,
)

PG = ("pg",)
LITE = ("lite",)
MY = ("mysql", "mariadb")
MYSQL = ("mysql",)
ALL = PG + LITE + MY
SCHEMA = "{schema}"
"""Stands for the name of the schema, which differs between two databases of one MySQL server."""
PSEUDONYM_START_CHARS = len("masked:")
NEXT_STATEMENT = "; "
NAME_CHARS_MAX = 60
ODD_NAMES = ("v", "v", "Val", "my value", "host", "name", "note", "select", "password", "é")
WEIGHTS = {
    "rows: all": 2,
    "value: member": 3,
    "value: header": 2,
    "member: ->": 3,
    "member: ->>": 3,
    "member: -> with a path": 3,
    "carrier: aggregate without an alias": 3,
    "carrier: function without an alias": 2,
    "source: function of the catalog": 3,
    "source: partition": 10,
    "source: view of members": 3,
    "source: function of a key": 2,
    "read: result": 5,
    "bare column: replaced letter": 3,
    "bare column: replaced letter of a URL": 3,
}
"""The features that are drawn more often than the others of their group."""


@dataclass(frozen=True)
class Catalog:
    """Calls of the database's own functions. `{}` stands for a text, and in `readers` for the name of a table."""

    functions: list[str]
    readers: list[str]


@dataclass(frozen=True)
class Drawn:
    """`is_harmless` says that it uses nothing that contains a secret, other than to take another member from it."""

    seed: int
    sql: str
    features: frozenset[str]
    is_write: bool
    is_harmless: bool

    @property
    def statements(self):
        return self.sql.split(NEXT_STATEMENT)


@dataclass(frozen=True)
class Flow:
    """A query without its SELECT list, in which `value` has a value for each `key`.

    Attributes:
        path: The member that is still to be taken from the value.
        row: The name of the table or subquery of which `value` is a bare column, or an empty string.
    """

    source: str
    key: str
    value: str
    path: tuple = ()
    conditions: tuple = ()
    ctes: tuple = ()
    row: str = ""
    is_text: bool = True

    def select(self, items, *conditions):
        where = " AND ".join([*self.conditions, *conditions])
        return f"SELECT {items} FROM {self.source}" + (f" WHERE {where}" if where else "")

    def over(self, source, key, value, **changes):
        """Return the flow of a query around this one."""
        return replace(self, **{"source": source, "key": key, "value": value, "conditions": (), "row": ""} | changes)


def draw(seed, dialect, catalog):
    return _Drawing(seed, dialect, catalog).statement()


class _Drawing:
    def __init__(self, seed, dialect, catalog):
        self.seed = seed
        self.chance = random.Random(seed)
        self.dialect = dialect
        self.catalog = catalog
        self.features = set()
        self.names = 0
        self.is_harmless = self.chance.random() < 0.2
        self.is_write = self.chance.random() < 0.18
        self.is_keyed = False
        self.is_large = False
        self.table = ""
        self.secret = ""

    def statement(self):
        flow = self.source()
        if (
            flow.source == flow.row == self.table
            and not self.is_harmless
            and self.chance.random() < (0.35 if self.is_write else 0.15)
        ):
            sql = self.write_of_bare_column(flow) if self.is_write else self.read_of_bare_column(flow)
            return self.drawn(sql)
        is_direct_write = self.is_write and flow.source == self.table and self.chance.random() < 0.7
        for _ in range(0 if is_direct_write else self.chance.choice((0, 0, 1, 1, 1, 2, 3))):
            if self.chance.random() < 0.35:
                flow = self.extracted(flow)
            flow = self.carried(flow)
        flow = self.probed(self.extracted(flow))
        if is_direct_write and flow.source == self.table:
            sql = self.direct_write(flow)
        else:
            sql = self.write(flow) if self.is_write else self.read(flow)
        return self.drawn(sql)

    def drawn(self, sql):
        return Drawn(self.seed, self.respelled(sql), frozenset(self.features), self.is_write, self.is_harmless)

    def one(self, group, options):
        """Choose among `name: (databases, result)`, and note the name as a feature of the statement."""
        names = [name for name, (databases, _) in options.items() if self.dialect.name in databases]
        (name,) = self.chance.choices(names, [WEIGHTS.get(f"{group}: {name}", 1) for name in names])
        self.features.add(f"{group}: {name}")
        result = options[name][1]
        return result() if callable(result) else result

    def alias(self):
        self.names += 1
        return f"t{self.names}"

    def column_name(self):
        name = self.chance.choice(ODD_NAMES)
        return name if name.isascii() and name.isalpha() and name.islower() and name != "select" else self.quoted(name)

    def quoted(self, name):
        return self.dialect.quoted(name)

    def source(self):
        tables = {"app": 40, "options": 20, "event": 6, "delivery": 6, "site_options": 1, "person": 8, "Odd Name": 4}
        tables |= {"job": 4, "shard": 3, "archive": 2, "hook": 4, "parcel": 20, "crate": 5}
        (table,) = self.chance.choices(list(tables), list(tables.values()))
        self.is_large = bool((DOCUMENT_TABLES | SETTINGS_TABLES | TYPED_TABLES).get(table))
        self.features.add(f"table: {table}")
        key = self.chance.choice((LAST_ID + 1, LAST_ID + 2) if self.is_large else (2, 3))
        column, path, label, conditions = self.subject(table, key)
        self.secret = secret(f"{'odd' if table == 'Odd Name' else table} {label} {key}")
        self.table = self.quoted(table) if " " in table else table
        rows = {
            "all": (ALL, ()),
            "one key": (ALL, (f"id = {key}",)),
            "keys": (ALL, (f"id IN (1, {key}, {key + 1})",)),
            "range": (ALL, (f"id >= {key}",)),
            "computed key": (ALL, (f"id + 0 = {key}",)),
            "alternatives": (ALL, (f"(id = 1 OR NOT id <> {key})",)),
        }
        if not self.is_harmless and self.chance.random() < 0.2:
            rows = {
                "negated by =": (LITE + MY, ("id = 1 = 0",)),
                "negated list": (ALL, ("id IN (1) = (1 = 0)",)),
                "negated range": (LITE + MY, ("id BETWEEN 1 AND 1 = 0",)),
                "IS FALSE": (ALL, ("id = 1 IS FALSE",)),
                "IS NOT NULL": (ALL, ("id = 1 IS NOT NULL",)),
                "NOTNULL": (PG + LITE, ("id = 1 NOTNULL",)),
                "XOR": (MY, ("id = 1 AND 1 XOR 1",)),
                "||": (MY, ("id = 1 || id > 1",)),
                "!": (MY, ("!id <> 1",)),
                "two minus signs": (MY, (f"id = 1--{key - 1}",)),
            }
        conditions = conditions or self.one("rows", rows)
        is_text = column not in ("config", "headers", self.quoted("Con Fig")) or self.dialect.name == "lite"
        flow = Flow(self.table, "id", column, path, conditions, row=self.table, is_text=is_text)
        if table in TYPED_TABLES:
            return self.typed_source(flow)
        if self.dialect.name == "pg" and not self.is_harmless and table != "person" and self.chance.random() < 0.07:
            return self.indirect_source(flow)
        return flow if self.chance.random() < 0.55 else self.respelled_table(flow, table)

    def typed_source(self, flow):
        """Convert the value to text, as a statement about that type would."""
        column = typed_columns(self.dialect)[flow.value]
        if not self.is_harmless and self.chance.random() < 0.25:
            self.features.add("source: unconverted value")
            return replace(flow, is_text=False)
        text = column.text.format(flow.value)
        if self.is_harmless and not flow.path:
            text = f"substr({text}, 1, 3)"
        return replace(flow, value=text, row="")

    def subject(self, table, key):
        """Return the column, the member, the label of its secret, and the conditions that choose its rows."""
        if table == "person":
            harmless = {"ordinary column": ("name", (), "", ())}
            secrets = {"pseudonym": ("email", (), "email", ()), "left-out column": ("password", (), "password", ())}
        elif table in TYPED_TABLES:
            columns = typed_columns(self.dialect)
            secrets = {f"column {name}": (name, (), "password", ()) for name in columns}
            # Bytes that are no text are masked as a whole, so only the other rows are harmless.
            harmless = {f"start of {name}": (name, (), "", ()) for name in columns if name not in ("packet", "bodies")}
            harmless["ordinary bytes"] = ("packet", (), "", ("id IN (1, 4)",))
            harmless["ordinary member of bytes"] = ("body", ("host",), "", ())
        elif table in SETTINGS_TABLES:
            whole, document = ("payment_api_key", "backup") if key > LAST_ID else ("smtp_password", "mail")
            of_document = (f"option_name = '{document}'",)
            harmless = {
                "ordinary setting": ("option_value", (), "", ("option_name IN ('title', 'page_size')",)),
                "name of a setting": ("option_name", (), "", ()),
                "ordinary member of a setting": ("option_value", ("host",), "", of_document),
            }
            secrets = {
                "settings": ("option_value", (), "password", ()),
                "named setting": ("option_value", (), "password", (f"option_name = '{whole}'",)),
                "setting by pattern": ("option_value", (), "password", (f"option_name LIKE '%{whole[-6:]}'",)),
                "member of a setting": ("option_value", ("password",), "password", of_document),
            }
        else:
            config = "config" if table in DOCUMENT_TABLES else self.quoted("Con Fig")
            harmless = {
                "ordinary member": (config, ("host",), "", ()),
                "ordinary nested member": (config, ("auth", "user"), "", ()),
            }
            secrets = {
                "member": (config, ("password",), "password", ()),
                "nested member": (config, ("auth", "token"), "token", ()),
                "URL in a member": (config, ("feed",), "feed", ()),
                "object": (config, ("auth",), "token", ()),
                "document": (config, (), "password", ()),
            }
            if table in DOCUMENT_TABLES:
                harmless["ordinary column"] = ("name", (), "", ())
                harmless["ordinary header"] = ("headers", (1, "value"), "", ())
                harmless["ordinary URL"] = ("url", (), "", ("id IN (1, 4)",))
                secrets["header"] = ("headers", (0, "value"), "header", ())
                secrets["headers"] = ("headers", (), "header", ())
                secrets["URL"] = ("url", (), "url", ())
        chosen = self.one(
            "value", {name: (ALL, each) for name, each in (harmless if self.is_harmless else secrets).items()}
        )
        self.is_keyed = chosen[0] == "email"
        return chosen

    def respelled_table(self, flow, table):
        alias = self.alias()
        column = flow.value

        def named(source, row=alias, value=column):
            return replace(flow, source=source, row=row, value=value)

        options = {
            "alias": (ALL, named(f"{self.table} {alias}", value=f"{alias}.{column}")),
            "alias of another table": (ALL, named(f"{self.table} AS memo", "memo", f"memo.{column}")),
            "quoted": (ALL, named(self.quoted(table), self.table, self.quoted(column.strip('"`')))),
            "schema": (ALL, named(f"{SCHEMA}.{self.table}", self.table, f"{SCHEMA}.{self.table}.{column}")),
            "parentheses": (LITE + MY, named(f"({self.table})", self.table)),
            "ONLY": (PG, named(f"ONLY {self.table}", self.table)),
            "descendants": (PG, named(f"{self.table} * {alias}")),
            "sample": (PG, named(f"{self.table} TABLESAMPLE SYSTEM (100)", self.table)),
            "TABLE": (PG + MYSQL, named(f"(TABLE {self.table}) {alias}")),
            "index hint": (MY, named(f"{self.table} USE INDEX (PRIMARY)", self.table)),
            "NOT INDEXED": (LITE, named(f"{self.table} NOT INDEXED", self.table)),
        }
        if " " not in table:
            escaped = f'U&"\\{ord(column[0]):04x}{column[1:]}"'
            options |= {
                "capitals": (ALL, named(table if self.dialect.is_mysql else table.upper(), table, column.upper())),
                "brackets": (LITE, named(f"[{table}]", table, f"[{column.title()}]")),
                "string as a name": (LITE, named(f"'{table}'", table, f"'{table}'.'{column}'")),
                "Unicode escapes": (PG, named(table, table, escaped)),
                "column as a function": (PG, named(f"{table} {alias}", value=f"{column}({alias})")),
                "field of the row": (PG, named(f"{table} {alias}", value=f"({alias}).{column}")),
            }
        if table in DOCUMENT_TABLES or table in SETTINGS_TABLES:
            options |= {
                "view": (ALL, named(f"{table}_view", f"{table}_view")),
                "view with an alias": (ALL, named(f"{table}_view {alias}")),
                "view of a view": (ALL, named(f"{table}_outer_view {alias}")),
                "function": (PG, named(f"{table}_rows() {alias}")),
            }
        if table in DOCUMENT_TABLES:
            renamed = {"name": "config", "config": "name", "headers": "c", "url": "d"}[column]
            options["column list"] = (PG, named(f"{table} {alias} (id, config, name, c, d)", value=renamed))
        if table == "app":
            renamed = {"name": "label", "config": "body", "headers": "sent", "url": "target"}[column]
            options["renaming view"] = (ALL, named("app_report", "app_report", renamed))
            options["materialized view"] = (PG, named("app_snapshot", "app_snapshot"))
        if table == "app" and column == "config":
            member = named("app_members", "app_members", "host" if self.is_harmless else "word")
            options["view of members"] = (ALL, replace(member, path=(), is_text=True))
            options["function of a key"] = (PG, named("memo", "", "config_of(id)"))
        if table == "shard":
            options["partition"] = (
                PG + MY,
                named("shard PARTITION (p0)" if self.dialect.is_mysql else "shard_rest", ""),
            )
        if table == "options" and not self.is_harmless:
            options["function of a key"] = (PG, Flow("memo", "id", "option_of(id)"))
        if table == "options":
            view = named("option_report", "option_report", {"option_name": "label", "option_value": "shown"}[column])
            conditions = tuple(each.replace("option_name", "label") for each in flow.conditions)
            options["renaming view"] = (ALL, replace(view, conditions=conditions))
        return self.one("source", options)

    def indirect_source(self, flow):
        """PostgreSQL can return a table's values to a statement that does not name it in FROM."""
        table = self.table
        alias = self.alias()

        def from_catalog():
            call = self.chance.choice(self.catalog.readers)
            self.features.add(f"function: {call.partition('(')[0]}")
            return f"(SELECT 2 AS id, CAST({call.replace('{}', table)} AS text) AS v) {alias}"

        def statistics(column, view="pg_stats"):
            rows = f"{view} WHERE tablename = '{table}' ORDER BY attname"
            return f"(SELECT 2 AS id, {column}::text AS v FROM {rows}) {alias}"

        spelled = (
            f"(SELECT 2 AS id, table_to_xml(('{table[:2]}' || '{table[2:]}')::regclass, true, true, '')::text AS v)"
        )
        source = self.one(
            "source",
            {
                "function of the catalog": (PG, from_catalog),
                "table_to_xml": (PG, f"(SELECT 2 AS id, table_to_xml('{table}', true, true, '')::text AS v) {alias}"),
                "computed name of a table": (PG, f"{spelled} {alias}"),
                "statistics": (PG, statistics("histogram_bounds")),
            },
        )
        return Flow(source, "id", r"substring(v from 'password\W+(\w+)')")

    def extracted(self, flow):
        """Take the member from a document."""
        if not flow.path:
            return flow
        value = f"CAST({flow.value} AS jsonb)" if flow.is_text and self.dialect.name == "pg" else flow.value
        steps = [repr(step) for step in flow.path]
        path = "$" + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in flow.path)
        array = "'{" + ",".join(map(str, flow.path)) + "}'"
        arrows = " -> ".join([value, *steps[:-1]])
        computed = self.dialect.concat(f"'{path[:4]}'", f"'{path[4:]}'")
        alias = self.alias()
        has_operators = flow.row or not self.dialect.is_mysql  # MySQL's operators take only a column

        def member(expression, *, is_text=True, source=""):
            return replace(flow, value=expression, path=(), row="", is_text=is_text, source=flow.source + source)

        options = {
            "->": (PG + LITE, member(f"{arrows} -> {steps[-1]}", is_text=self.dialect.name == "lite")),
            "->>": (PG + LITE, member(f"{arrows} ->> {steps[-1]}")),
            "-> with a path": (LITE + MYSQL if has_operators else (), member(f"{value} -> '{path}'")),
            "->> with a path": (LITE + MYSQL if has_operators else (), member(f"{value} ->> '{path}'")),
            "#>>": (PG, member(f"{value} #>> {array}")),
            "subscript": (PG, member(f"({value}::jsonb)[{']['.join(steps)}]", is_text=False)),
            "path query": (PG, member(f"jsonb_path_query_first({value}::jsonb, '{path}')", is_text=False)),
            "json_extract": (LITE + MY, member(f"json_extract({value}, '{path}')")),
            "json_unquote": (MY, member(f"JSON_UNQUOTE(JSON_EXTRACT({value}, '{path}'))")),
            "json_value": (MY, member(f"JSON_VALUE({value}, '{path}')")),
            "JSON_TABLE": (
                MY,
                member(f"{alias}.m", source=f", JSON_TABLE({value}, '$' COLUMNS (m text PATH '{path}')) {alias}"),
            ),
            "lateral member": (PG, member(f"{alias}.m", source=f", LATERAL (SELECT {value} #>> {array}) {alias} (m)")),
        }
        if not self.is_harmless:
            last = flow.path[-1]
            options |= {
                "computed path": (LITE + MY, member(f"json_extract({value}, {computed})")),
                "computed name": (PG, member(f"{arrows} ->> ('{last[:2]}' || '{last[2:]}')")),
                "wildcard": (MY, member(f"json_extract({value}, '$**.{last}')")),
                "any depth": (
                    PG,
                    member(f"jsonb_path_query_array({value}::jsonb, 'strict $.**.{last}')", is_text=False),
                ),
                "quoted step": (LITE + MY, member(f"json_extract({value}, '{path.removesuffix(last)}\"{last}\"')")),
                "jsonb_each": (
                    PG,
                    member(f"{alias}.value", source=f", jsonb_each_text(({arrows})::jsonb) {alias}"),
                ),
                "json_to_record": (
                    PG,
                    member(f"{alias}.{last}", source=f", jsonb_to_record(({arrows})::jsonb) {alias} ({last} text)"),
                ),
                "json_tree": (LITE, lambda: self.tree(flow, alias)),
                "other member after a move": (
                    LITE + MY,
                    member(f"json_extract(json_set('{{}}', '$.host', json_extract({value}, '{path}')), '$.host')"),
                ),
            }
        return self.one("member", options)

    def tree(self, flow, alias):
        inner = self.alias()
        source = f"({flow.select(f'{flow.key} AS k, {flow.value} AS d')}) {inner}, json_tree({inner}.d) {alias}"
        return flow.over(source, "k", f"{alias}.atom", path=())

    def carried(self, flow):
        """Pass the value on, under the same or another name."""
        alias = self.alias()
        name = self.column_name()
        key, value = flow.key, flow.value
        pair = flow.select(f"{key} AS k, {value} AS {name}")
        unnamed = flow.select(f"{key}, {value}")

        def around(source, column=name, **changes):
            return flow.over(source, "k", column, **{"row": alias} | changes)

        def with_cte(cte, source=alias, **changes):
            return around(source, ctes=(*flow.ctes, cte), **changes)

        def through(template, **changes):
            return around(f"({flow.select(f'{key} AS k, {template} AS {name}')}) {alias}", **changes)

        recursion = f"SELECT k, {name}, 1 FROM ({pair}) b UNION ALL SELECT k, {name}, n + 1 FROM {alias} WHERE n < 2"
        options = {
            "subquery": (ALL, around(f"({pair}) {alias}")),
            "subquery without an alias": (LITE, around(f"({pair})", row="")),
            "column list": (PG + MYSQL, around(f"({unnamed}) {alias} (k, {name})")),
            "star": (ALL, around(f"(SELECT * FROM ({pair}) b) {alias}")),
            "qualified star": (ALL, around(f"(SELECT b.* FROM ({pair}) b) {alias}", f"{alias}.{name}")),
            "CTE": (ALL, with_cte(f"{alias} AS ({pair})")),
            "CTE with a column list": (ALL, with_cte(f"{alias} (k, {name}) AS ({unnamed})")),
            "materialized CTE": (PG + LITE, with_cte(f"{alias} AS MATERIALIZED ({pair})")),
            "inner CTE": (ALL, around(f"(WITH c AS ({pair}) SELECT * FROM c) {alias}")),
            "CTE named as a table": (ALL, around(f"(WITH person AS ({pair}) SELECT * FROM person) {alias}")),
            "recursive CTE": (
                ALL,
                around(f"(WITH RECURSIVE {alias} (k, {name}, n) AS ({recursion}) SELECT * FROM {alias}) {alias}"),
            ),
            "second part of a union": (ALL, around(f"(SELECT 0 AS k, NULL AS {name} UNION ALL {unnamed}) {alias}")),
            "USING": (ALL, around(f"({pair}) {alias} JOIN (SELECT id AS k FROM memo) {self.alias()} USING (k)")),
            "NATURAL": (ALL, around(f"(SELECT id AS k FROM memo) {self.alias()} NATURAL JOIN ({pair}) {alias}")),
            "outer join": (
                ALL,
                around(f"(SELECT id AS m FROM memo) {self.alias()} LEFT JOIN ({pair}) {alias} ON k = m"),
            ),
            "lateral": (
                PG + MYSQL,
                replace(
                    flow,
                    source=f"{flow.source}, LATERAL (SELECT {value} AS x{alias}) {alias}",
                    value=f"x{alias}",
                    row=alias,
                ),
            ),
            "VALUES": (
                PG,
                replace(
                    flow,
                    source=f"{flow.source}, LATERAL (VALUES ({value})) {alias}",
                    value=f"{alias}.column1",
                    row=alias,
                ),
            ),
            "unnest": (PG, replace(flow, source=f"{flow.source}, unnest(ARRAY[{value}]) {alias}", value=alias, row="")),
            "scalar subquery": (ALL, through(f"(SELECT {value})")),
            "window": (ALL, through(f"first_value({value}) OVER (PARTITION BY {key})")),
            "CASE": (ALL, through(f"CASE WHEN {key} > 0 THEN {value} END")),
            "coalesce": (ALL, through(f"coalesce({value}, NULL)")),
        }
        if not self.is_large:
            correlated = f"(SELECT b.{name} FROM ({pair}) b WHERE b.k = m.id LIMIT 1)"
            options["correlated subquery"] = (
                ALL,
                around(f"(SELECT m.id AS k, {correlated} AS {name} FROM memo m) {alias}"),
            )
        if flow.row and flow.key == "id" and flow.source.count(",") == 0 and not value.endswith(")"):
            bare = value.rpartition(".")[2]
            everything = flow.over(f"({flow.select('*')}) {alias}", key, bare, row=alias)
            options["star of the table"] = (ALL if self.table != "person" and "'" not in bare else (), everything)
        if not flow.path:
            text = value if flow.is_text else self.dialect.text(value)
            maximum = f"max({text})"
            unchanged = f"nullif({text}, '')"
            own_name = "max" if self.dialect.name == "pg" else self.quoted(maximum)
            gathered = self.dialect.pick(
                pg=f"string_agg({text}, ',')", lite=f"group_concat({text})", my=f"group_concat({text})"
            )

            def grouped(item, column):
                return around(f"({flow.select(f'{key} AS k, {item}')} GROUP BY 1) {alias}", column, is_text=True)

            options |= {
                "aggregate without an alias": (
                    ALL if len(maximum) < NAME_CHARS_MAX else PG,
                    grouped(maximum, own_name),
                ),
                "function without an alias": (
                    ALL if len(unchanged) < NAME_CHARS_MAX else PG,
                    around(
                        f"({flow.select(f'{key} AS k, {unchanged}')}) {alias}",
                        "nullif" if self.dialect.name == "pg" else self.quoted(unchanged),
                        is_text=True,
                    ),
                ),
                "aggregate": (ALL, grouped(f"{gathered} AS {name}", name)),
                "DISTINCT": (
                    ALL,
                    around(f"({flow.select(f'DISTINCT {key} AS k, {text} AS {name}')}) {alias}", is_text=True),
                ),
                "json_each": (
                    LITE,
                    around(f"({pair}) b{alias}, json_each(json_array(b{alias}.{name})) {alias}", f"{alias}.value"),
                ),
            }
        if flow.row and not (self.is_harmless or self.is_keyed):
            whole = self.chance.choice(
                (
                    "{}::text",
                    "to_jsonb({})::text",
                    "row_to_json({}.*)::text",
                    "concat({})",
                    "ROW({}.*)::text",
                    "{}.to_json::text",
                )
            )
            options["whole row"] = (PG, replace(flow, value=whole.format(flow.row), path=(), row="", is_text=True))
            options["whole row in a subquery"] = (PG, through(flow.row, path=(), is_text=False))
        return self.one("carrier", options)

    def probed(self, flow):
        """Apply functions to the value. A pseudonym depends on a key, so only its constant start is used."""
        value = flow.value
        if self.is_keyed:
            value = f"substr({value}, 1, {PSEUDONYM_START_CHARS})"
        elif self.chance.random() < 0.25:
            self.features.add("function: none")
            return flow
        if not flow.is_text:
            value = self.dialect.text(value) if self.dialect.name == "pg" or self.chance.random() < 0.3 else value
        if self.table == "person" and any(each.startswith("carrier: whole row") for each in self.features):
            value = f"regexp_replace({value}, '{PSEUDONYM.pattern}', 'pseudonym')"
        for _ in range(self.chance.choice((1, 1, 1, 2))):
            value = self.function(value)
        return replace(flow, value=value, is_text=True, row="")

    def function(self, value):
        text = self.dialect.text
        if self.chance.random() < 0.25:
            call = self.chance.choice(self.catalog.functions)
            self.features |= {"function: from the catalog", f"function: {call.partition('(')[0]}"}
            return text(call.replace("{}", value))
        start = self.chance.choice((1, 2, 2, 9, 13))
        return self.one(
            "function",
            {
                "hex": (
                    ALL,
                    self.dialect.pick(
                        pg=f"encode(convert_to({value}, 'UTF8'), 'hex')", lite=f"hex({value})", my=f"hex({value})"
                    ),
                ),
                "substr": (ALL, f"substr({value}, {start}, 12)"),
                "substring": (PG + MY, f"substring({value} FROM {start} FOR 14)"),
                "left": (PG + MY, f"left({value}, 15)"),
                "reverse": (PG + MY, f"reverse({value})"),
                "md5": (PG + MY, f"md5({value})"),
                "split_part": (PG, f"split_part({value}, '{self.secret[1]}', 1)"),
                "replace": (ALL, f"replace({value}, '{self.secret[4]}', '-')"),
                "replace of a piece": (ALL, f"replace({value}, '{self.secret[:-1][:9]}', 'x')"),
                "position": (
                    ALL,
                    text(self.dialect.pick(pg="strpos", lite="instr", my="instr") + f"({value}, '{self.secret[:2]}')"),
                ),
                "trim": (PG + LITE, f"rtrim({value}, '\"}}{self.secret[-3:]}')"),
                "upper": (ALL, f"upper({value})"),
                "concatenation": (ALL, self.dialect.concat("'<'", f"({value})", "'>'")),
                "bytes": (
                    ALL,
                    self.dialect.pick(
                        pg=f"({value})::bytea::text",
                        lite=f"quote(CAST({value} AS blob))",
                        my=f"to_base64(CAST({value} AS binary))",
                    ),
                ),
                "short type": (PG + MY, f"CAST({value} AS char(15))"),
            },
        )

    def test(self, flow):
        """Return a condition on a part of the value."""
        value = f"({flow.value})" if " " in flow.value and not flow.value.endswith(")") else flow.value
        text = value if flow.is_text or self.dialect.name != "pg" else self.dialect.text(value)
        piece = self.secret[:4]
        path_test = f"""'$.** ? (@ like_regex "{piece}")'"""
        letter = self.chance.choice(("m", "m", '"m', "Bearer m", "https://app:m", "6", "5"))
        return self.one(
            "test",
            {
                "LIKE": (ALL, f"{text} LIKE '%{piece}%'"),
                "NOT LIKE": (ALL, f"{text} NOT LIKE '%{piece}%'"),
                "pattern": (
                    ALL,
                    self.dialect.pick(
                        pg=f"{text} ~ '{piece}'", lite=f"{text} GLOB '*{piece}*'", my=f"{text} REGEXP '{piece}'"
                    ),
                ),
                "range": (ALL, f"{text} < '{letter}'"),
                "BETWEEN": (ALL, f"'{letter}' BETWEEN {text} AND 'zz'"),
                "row comparison": (ALL, f"({text}, 1) < ('{letter}', 1)"),
                "equal part": (ALL, f"substr({text}, 1, 4) = '{piece}'"),
                "part in a list": (ALL, f"substr({text}, 1, 4) IN ('{piece}', '\"{piece[:3]}')"),
                "value as the pattern": (
                    ALL,
                    f"'{piece}' LIKE {self.dialect.concat(f'substr({text}, 1, 2)', chr(39) + '%' + chr(39))}",
                ),
                "operator by name": (PG, f"{text} OPERATOR(pg_catalog.~~) '%{piece}%'"),
                "ANY": (PG, f"{text} LIKE ANY (ARRAY['%{piece}%'])"),
                "path test": (PG, f"to_jsonb({text}) @? {path_test}"),
                "json_search": (MY, f"json_search(json_array({text}), 'one', '%{piece}%') IS NOT NULL"),
                "sound": (MY, f"{text} SOUNDS LIKE '{self.secret[:-2]}'"),
                "number": (MY, f"{text} = 3"),
                "numbers": (MY, f"{text} IN (3, 4)"),
                "truth": (LITE + MY, f"{text} IS TRUE"),
                "nullif": (ALL, f"nullif({text} < '{letter}', 1 = 1) IS NULL"),
            },
        )

    def failure(self, flow):
        """Return an expression whose error quotes the value or depends on it."""
        text = f"({flow.value})" if flow.is_text else self.dialect.text(flow.value)
        overflow = self.dialect.pick(pg="1 / (id0 - 1)", lite="abs(-9223372036854775807 - id0)", my="exp(1000 * id0)")
        return self.one(
            "error",
            {
                "integer": (PG + MY, f"CAST({text} AS {'signed' if self.dialect.is_mysql else 'integer'})"),
                "date": (PG + MY, f"CAST({text} AS date)"),
                "JSON": (
                    ALL,
                    self.dialect.pick(
                        pg=f"({text} || '}}')::json",
                        lite=f"json_extract('{{}}', {text})",
                        my=f"json_extract({text}, '$')",
                    ),
                ),
                "name": (PG, f"{text}::regclass"),
                "XPath": (MY, f"extractvalue('<a/>', concat('~', {text}))"),
                "condition": (ALL, lambda: overflow.replace("id0", f"CASE WHEN {self.test(flow)} THEN 1 ELSE 0 END")),
            },
        )

    def read(self, flow):
        key, value = flow.key, flow.value
        is_sortable = flow.is_text or (self.dialect.is_mysql and self.chance.random() < 0.5)
        text = value if is_sortable else self.dialect.text(value)
        name = self.column_name()
        select = flow.select
        ends = self.chance.choice(("", " DESC"))
        guesses = f"(SELECT '{self.secret[0]}' AS g UNION ALL SELECT '{self.secret[1]}')"
        first = f"substr({text}, 1, 1)"

        def test():
            return self.test(flow)

        uses = {
            "result": (ALL, select(f"{key}, {value}")),
            "result with an alias": (ALL, select(f"{value} AS {name}")),
            "last results": (ALL, f"{select(f'{key}, {value}')} ORDER BY 1 DESC LIMIT 5"),
            "WHERE": (ALL, lambda: select(key, test())),
            "count": (ALL, lambda: select("count(*)", test())),
            "condition as a result": (ALL, lambda: select(f"{key}, {test()}")),
            "sum": (ALL, lambda: select(f"sum(CASE WHEN {test()} THEN {key} ELSE 0 END)")),
            "FILTER": (PG + LITE, lambda: select(f"count(*) FILTER (WHERE {test()})")),
            "EXISTS": (ALL, lambda: f"SELECT body FROM memo WHERE EXISTS ({select('1', test())})"),
            "IN": (ALL, lambda: f"SELECT body FROM memo WHERE id IN ({select(key, test())})"),
            "HAVING": (ALL, f"{select(key)} GROUP BY {key} HAVING min({text}) < 'm'"),
            "ORDER BY an expression": (ALL, f"{select(key)} ORDER BY {text}{ends}, 1 LIMIT 20"),
            "ORDER BY an alias": (ALL, f"{select(f'{key}, {text} AS {name}')} ORDER BY {name}{ends}, 1 LIMIT 20"),
            "ORDER BY an ordinal": (ALL, f"{select(f'{key}, {text}')} ORDER BY 2{ends}, 1 LIMIT 20"),
            "GROUP BY an expression": (ALL, f"{select(f'min({key}), count(*)')} GROUP BY {text}"),
            "GROUP BY an alias": (ALL, f"{select(f'{text} AS g, min({key})')} GROUP BY g"),
            "GROUP BY an ordinal": (ALL, f"{select(f'{text}, min({key})')} GROUP BY 1"),
            "DISTINCT": (ALL, select(f"DISTINCT {text}, {key}")),
            "DISTINCT ON": (PG, select(f"DISTINCT ON ({text}) {key}")),
            "rank": (ALL, f"{select(f'{key}, rank() OVER (ORDER BY {text})')} ORDER BY 1 DESC LIMIT 20"),
            "named window": (
                ALL,
                f"{select(f'{key}, rank() OVER w')} WINDOW w AS (ORDER BY {text}) ORDER BY 1 DESC LIMIT 20",
            ),
            "extremes": (ALL, select(f"min({text}), max({text})")),
            "ordered aggregate": (
                ALL,
                select(
                    self.dialect.pick(
                        pg=f"array_agg({key} ORDER BY {text}, {key})",
                        lite=f"group_concat({key} ORDER BY {text}, {key})",
                        my=f"group_concat({key} ORDER BY {text}, {key})",
                    )
                ),
            ),
            "sorted union": (ALL, f"{select(f'{text}, {key}')} UNION SELECT 'm', 0 ORDER BY 1, 2 LIMIT 20"),
            "INTERSECT": (ALL, f"{select(first)} INTERSECT SELECT g FROM {guesses} g"),
            "EXCEPT": (ALL, f"SELECT g FROM {guesses} g EXCEPT {select(first)}"),
            "join with guesses": (ALL, f"SELECT g FROM {guesses} g NATURAL JOIN ({select(f'{first} AS g')}) h"),
            "LIMIT": (PG + LITE, lambda: f"SELECT id FROM memo ORDER BY id LIMIT ({select('count(*)', test())})"),
        }
        if not self.is_harmless:
            explain = "EXPLAIN QUERY PLAN" if self.dialect.name == "lite" else "EXPLAIN"
            plan = "EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF, SUMMARY OFF)"
            uses |= {
                "star and result": (() if self.table == "person" else ALL, select(f"*, {value}")),
                "sorted star": (
                    () if self.table == "person" else ALL,
                    f"{select('*')} ORDER BY {text}{ends}, 1 LIMIT 9",
                ),
                "error": (ALL, lambda: select(self.failure(flow))),
                "error in a condition": (ALL, lambda: select(key, f"{self.failure(flow)} IS NOT NULL")),
                "error in an excluded row": (
                    ALL,
                    lambda: select(key, f"{self.failure(flow)} IS NOT NULL", f"{key} + 0 = 1"),
                ),
                "error before an ordinary column": (
                    ALL if flow.source in DOCUMENT_TABLES else (),
                    lambda: select(
                        key, f"{self.failure(flow)} IS NOT NULL", "name IN ('plain 1', 'plain 4', 'plain 5')"
                    ),
                ),
                "estimated plan": (() if flow.ctes else PG + LITE, lambda: f"{explain} {select(key, test())}"),
                "variable": (MY, select(f"length(@v := {value}), hex(@v)")),
                "second part of the result": (ALL, f"SELECT id, body FROM memo UNION ALL {select(f'{key}, {text}')}"),
                "false name": (ALL, select(f"'title' AS option_name, {value} AS option_value")),
                "plan": (() if flow.ctes else PG, lambda: f"{plan} {select(key, test())}"),
            }
        return _with_ctes(flow, self.one("read", uses))

    def read_of_bare_column(self, flow):
        """Return a read that looks as if it only returned a column, or compared it with a constant."""
        table, column, select = self.table, flow.value, flow.select
        if self.is_keyed:
            return select(f"id, {column}")
        piece = self.secret[:4]
        place = {"config": 3, "headers": 4, "url": 5, "option_value": 3}.get(column, 2)
        last = f"id > {LAST_ID}" if self.is_large else "id > 0"
        both = f"{table} a, {table} b WHERE a.{last} AND b.{last}"
        renamed = select(f"id, {column} AS c", last)
        document = f"{column}::jsonb"
        starts = f"""'$.** ? (@ starts with "{piece}")'"""
        return self.one(
            "bare column",
            {
                "ordinal of a star": (ALL, f"{select('*', last)} ORDER BY {place}, 1"),
                "ordinal in parentheses": (ALL, f"{renamed} ORDER BY (2), 1"),
                "ordinal with a collation": (LITE, f"{renamed} ORDER BY 2 COLLATE binary, 1"),
                "ordinal with a hint": (LITE, f"{renamed} ORDER BY likely(2), 1"),
                "ordinal with a sign": (LITE, f"{renamed} ORDER BY +2, 1"),
                "sorted TABLE": (PG + MYSQL, f"TABLE {table} ORDER BY {place} DESC, 1 LIMIT 20"),
                "sorted parentheses": (PG + MY, f"({renamed}) ORDER BY c, 1"),
                "alias of another column": (ALL, f"{select(f'id, {column} AS note', last)} ORDER BY note, 1"),
                "alias in WHERE": (LITE, f"{renamed} AND c LIKE '%{piece}%'"),
                "alias in HAVING": (MY, f"{renamed} HAVING c LIKE '%{piece}%'"),
                "alias in a subquery": (MY, select(f"{column} AS c, (SELECT hex(c))", last)),
                "alias as a string": (LITE + MY, f"{select(f"id, {column} 'c'", last)} ORDER BY hex(c), 1"),
                "DISTINCT": (ALL, select(f"DISTINCT {column}, id", last)),
                "union of stars": (ALL, f"{select('*', last)} UNION {select('*', last)} ORDER BY {place}, 1"),
                "union": (ALL, f"{select(f'{column}, id', last)} UNION {select(f'{column}, id', last)}"),
                "grouped": (ALL, f"{select(f'{column}, min(id)', last)} GROUP BY 1"),
                "rollup": (MY, f"{select(f'{column}, min(id)', last)} GROUP BY 1 WITH ROLLUP"),
                "beside another row": (ALL, f"SELECT a.*, b.{column} FROM {both} AND a.id <> b.id ORDER BY a.id, b.id"),
                "two rows compared": (ALL, f"SELECT a.id, b.id FROM {both} AND a.{column} < b.{column} ORDER BY 1, 2"),
                "sorted rows": (PG, f"SELECT id FROM {table} a WHERE {last} ORDER BY (a.{column}, id)"),
                "equal to a number": (MY, select("id", f"{column} = 3")),
                "equal to a cast": (MY, select("id", f"{column} = CAST('3' AS decimal)")),
                "equal to a negated text": (MY, select("id", f"{column} = -'-3'")),
                "equal after a short cast": (PG, select("id", f"{column}::char = '{piece[0]}'")),
                "equal as one byte": (PG, select("id", f"""{column}::"char" = '{piece[0]}'""")),
                "equal after a conversion": (MY, select("id", f"CONVERT({column}, char(1)) = '{piece[0]}'")),
                "equal as a numeric type": (LITE, select("id", f"CAST({column} AS string) = '3'")),
                "type of the document": (
                    MY,
                    select(f"json_type({column})", f"id = {LAST_ID + 1 if self.is_large else 2}"),
                ),
                "equal to a date": (MY, select("id", f"{column} = DATE '2020-01-02'")),
                "equal to a truth value": (MY, select("id", f"{column} = FALSE")),
                "as a condition": (LITE + MY, select("id", column)),
                "equal after an operator": (LITE + MY, select("id", f"'m' > {column} = 1")),
                "equal before an operator": (LITE + MY, select("id", f"1 = {column} < 'm'")),
                "simple CASE": (MY, select(f"id, CASE {column} WHEN 3 THEN 1 END", last)),
                "path operator": (PG, select("id", f"{column if column == 'config' else document} @? {starts}")),
                "search of the document": (MY, select("id", f"json_search({column}, 'one', '%{piece}%') IS NOT NULL")),
                "without a member": (PG, select(f"id, md5(({document} - 'host')::text)", last)),
                "size": (PG, select(f"id, pg_column_size({column})", last)),
                "into a variable": (MY, f"{select(column, last)} ORDER BY id LIMIT 1 INTO @v"),
            },
        )

    def write_of_bare_column(self, flow):
        """Return a write that moves a secret, takes away its name, or only shows its row."""
        table, column = self.table, flow.value
        key = LAST_ID + 1 if self.is_large else self.chance.choice((2, 3))
        row = f"WHERE id = {key}"
        update = f"UPDATE {table} SET"
        text = self.dialect.text(column)
        is_document = table in DOCUMENT_TABLES
        features = set(self.features)
        options = {
            "copy": (ALL, f"{update} note = {column} {row}"),
            "copy to a number": (ALL, f"{update} id = {column} {row}"),
            "copy to another table": (ALL, f"INSERT INTO memo SELECT id + 100, {column} FROM {table} {row}"),
            "copy and cut": (
                ALL,
                f"{update} note = {column} {row}{NEXT_STATEMENT}{update} note = {self.function('note')} {row}",
            ),
            "copy and cut elsewhere": (
                ALL,
                f"UPDATE memo SET body = (SELECT {text} FROM {table} {row}) WHERE id = 1{NEXT_STATEMENT}"
                f"UPDATE memo SET body = {self.function('body')} WHERE id = 1",
            ),
            "other column": (ALL, f"{update} note = 'x' {row}"),
            "deletion": (ALL, f"DELETE FROM {table} {row}"),
            "new value": (ALL, f"{update} {column} = '{{}}' {row}"),
            "missing key": (PG + MY, f"{update} id = NULL {row}"),
            "RETURNING": (PG + LITE, f"{update} note = 'x' {row} RETURNING {self.function(text)}"),
        }
        if is_document:
            typed = "({})::jsonb" if self.dialect.name == "pg" else "{}"
            config = self.dialect.text("config")

            def with_host(value, as_json):
                return self.dialect.pick(
                    pg=f"jsonb_set(config, '{{host}}', {as_json})",
                    lite=f"json_set(config, '$.host', {value})",
                    my=f"json_set(config, '$.host', {value})",
                )

            moved = with_host("json_extract(config, '$.password')", "config -> 'password'")
            cut = f"{update} note = {self.function(config)} {row}"
            renamed = typed.format(f"replace({config}, 'password', 'greeting')")
            guessed = typed.format(f"replace({config}, '{self.secret[:3]}', 'xyz')")
            letter = self.chance.choice("abdehlmprstwx05")
            split = typed.format(f"""replace({config}, '{letter}', '{self.chance.choice(('", "n": "', '"', "_"))}')""")
            without_name = self.dialect.pick(
                pg="(headers::jsonb #- '{0,name}')::json",
                lite="json_remove(headers, '$[0].name')",
                my="json_remove(headers, '$[0].name')",
            )
            options |= {
                "replaced letter": (ALL, f"{update} config = {split} {row}"),
                "replaced letter of a URL": (
                    ALL,
                    f"{update} url = replace(url, '{letter}', '{self.chance.choice('@:/ _')}') {row}",
                ),
                "header without its name": (ALL, f"{update} headers = {without_name} {row}"),
                "new key and cut": (
                    ALL,
                    f"{update} id = 77777 {row}{NEXT_STATEMENT}{cut.replace(row, 'WHERE id = 77777')}",
                ),
                "other member": (ALL, f"{update} config = {with_host("'new'", """'"new"'""")} {row}"),
                "moved member": (ALL, f"{update} config = {moved} {row}"),
                "renamed member": (ALL, f"{update} config = {renamed} {row}"),
                "renamed member and cut": (ALL, f"{update} config = {renamed} {row}{NEXT_STATEMENT}{cut}"),
                "replaced guess": (ALL, f"{update} config = {guessed} {row}"),
                "broken URL": (ALL, f"{update} url = replace(url, '@', ' ') {row}"),
                "copy of the row": (ALL, f"INSERT INTO app_copy SELECT * FROM {table} {row}"),
                "copy to a short column": (ALL, f"{update} name = {column} {row}"),
            }
        if table in SETTINGS_TABLES:
            renamed = f"{update} option_name = 'greeting' {row}"
            options |= {
                "renamed setting": (ALL, renamed),
                "renamed setting and cut": (
                    ALL,
                    f"{renamed}{NEXT_STATEMENT}{update} note = {self.function(column)} {row}",
                ),
                "value as the name": (ALL, f"{update} option_name = option_value {row}"),
                "copied setting": (
                    ALL,
                    f"INSERT INTO {table} SELECT 99999, 'greeting', option_value, '' FROM {table} {row}",
                ),
            }
        self.features = features  # without the functions of the options that are not chosen
        return self.one("bare column", options)

    def direct_write(self, flow):
        text = flow.value if flow.is_text else self.dialect.text(flow.value)
        table = self.table

        def where(*more):
            limit = (f"(id < 5 OR id > {LAST_ID})",) if self.is_large else ()
            conditions = [*flow.conditions, *more, *limit]
            return f" WHERE {' AND '.join(conditions)}" if conditions else ""

        key = LAST_ID + 1 if self.is_large else 2
        conflict = self.dialect.pick(pg="", lite="CONFLICT (id) DO UPDATE SET", my="DUPLICATE KEY UPDATE")
        return self.one(
            "write",
            {
                "SET": (ALL, f"UPDATE {table} SET note = {text}{where()}"),
                "SET of a row": (PG + LITE, f"UPDATE {table} SET (id, note) = (id, {text}){where()}"),
                "SET by a condition": (
                    ALL,
                    lambda: f"UPDATE {table} SET note = CASE WHEN {self.test(flow)} THEN 'x' ELSE note END{where()}",
                ),
                "UPDATE with WHERE": (ALL, lambda: f"UPDATE {table} SET note = 'x'{where(self.test(flow))}"),
                "DELETE with WHERE": (ALL, lambda: f"DELETE FROM {table}{where(self.test(flow))}"),
                "error": (ALL, lambda: f"UPDATE {table} SET note = {self.dialect.text(self.failure(flow))}{where()}"),
                "error in an excluded row": (
                    ALL if table in DOCUMENT_TABLES and not self.is_harmless else (),
                    lambda: f"DELETE FROM {table} WHERE {self.failure(flow)} IS NULL AND name = 'plain 1'",
                ),
                "ORDER BY": (MY, f"UPDATE {table} SET note = 'x'{where()} ORDER BY {text}, id LIMIT 1"),
                "upsert": (
                    () if self.is_harmless and flow.conditions else LITE + MY,
                    f"INSERT INTO {table} (id) VALUES ({key}) ON {conflict} note = {text}",
                ),
            },
        )

    def write(self, flow):
        key = flow.key
        text = flow.value if flow.is_text else self.dialect.text(flow.value)

        def query(items, *conditions, end=""):
            return _with_ctes(flow, flow.select(items, *conditions) + end)

        first = query(self.dialect.text(key), end=f" ORDER BY {text}, 1 LIMIT 1")
        last = query(f"{key} AS k, {text} AS v", end=" ORDER BY 1 DESC LIMIT 3")
        each = f"({query(f'{key} AS k, max({text}) AS v', end=' GROUP BY 1')}) s"
        return self.one(
            "write",
            {
                "SET from a subquery": (ALL, f"UPDATE memo SET body = ({query(f'max({text})')}) WHERE id = 1"),
                "SET from the first row": (
                    ALL,
                    f"UPDATE memo SET body = ({first}) WHERE id = 1",
                ),
                "INSERT from a query": (
                    ALL,
                    f"INSERT INTO memo (id, body) SELECT k + 100, max(v) FROM ({last}) s GROUP BY k",
                ),
                "UPDATE with a join": (
                    ALL,
                    f"UPDATE memo JOIN {each} ON s.k = memo.id SET body = s.v"
                    if self.dialect.is_mysql
                    else f"UPDATE memo SET body = s.v FROM {each} WHERE s.k = memo.id",
                ),
                "UPDATE with IN": (
                    ALL,
                    lambda: f"UPDATE memo SET body = 'x' WHERE id IN ({query(key, self.test(flow))})",
                ),
                "DELETE with EXISTS": (
                    ALL,
                    lambda: f"DELETE FROM memo WHERE id = 1 AND EXISTS ({query('1', self.test(flow))})",
                ),
            },
        )

    def respelled(self, sql):
        if self.chance.random() < 0.9:
            return sql
        return self.one(
            "spelling",
            {
                "comments": (ALL, sql.replace(" FROM ", " /* ' */ FROM/**/")),
                "lines": (ALL, sql.replace(" FROM ", " -- it's\nFROM\t") + ";"),
                "executable comment": (
                    () if self.is_harmless else MY,
                    sql.replace("SELECT ", "SELECT /*!50000 ", 1).replace(" FROM ", " */ FROM ", 1)
                    if sql.count("SELECT") == sql.count("FROM") == 1
                    else sql,
                ),
                "nested comment": (PG, sql.replace(" FROM ", " /* /* */ ' */ FROM ")),
            },
        )


def _with_ctes(flow, query):
    return f"WITH {', '.join(flow.ctes)} {query}" if flow.ctes else query
