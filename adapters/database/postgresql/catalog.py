"""Reads PostgreSQL's catalog."""

# ruff: noqa: S608 (the queries are put together from constants)

import json
from collections.abc import Collection
from dataclasses import replace
from typing import Any, Final, Self
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together
from adapters.database.connection.session import Session
from adapters.database.postgresql.effects import RUNS_TEXT
from adapters.database.postgresql.search_columns import HAS_WORDS
from adapters.database.postgresql.trigger_code import readable_code, searched_schemas
from adapters.database.rows.catalog import (
    Catalog,
    Check,
    Column,
    ColumnKey,
    Comparison,
    ExpressionIndex,
    ForeignKey,
    Name,
    Referential,
    Table,
    Trigger,
)
from adapters.database.settings import quoted
from adapters.database.statement.code_writes import CodeWrite, UnknownWrites, code_writes
from adapters.database.statement.routine_code import tokens_of
from remit import ErrorCode, Rejected

_KINDS: Final = {"r": "table", "p": "table", "v": "view", "m": "materialized view", "f": "foreign table"}
_REFERENTIAL: Final[dict[str, Referential]] = {
    "a": "no action",
    "r": "restrict",
    "c": "cascade",
    "n": "set null",
    "d": "set default",
}
_TRIGGER_BITS: Final = {"insert": 4, "delete": 8, "update": 16}
_BEFORE_ROW_BITS: Final = 3
_POLICY_COMMANDS: Final = {"select": "r", "insert": "a", "update": "w", "updated": "w", "delete": "d"}
_RULE_EVENTS: Final = {"2": "update", "3": "insert", "4": "delete"}
# These are volatile, but they change nothing except a sequence.
_HARMLESS: Final = frozenset(
    {"nextval", "currval", "lastval", "clock_timestamp", "timeofday", "random", "random_normal", "gen_random_uuid"}
    | {"uuidv4", "uuidv7", "uuid_generate_v1", "uuid_generate_v1mc", "uuid_generate_v4", "gen_salt", "gen_random_bytes"}
)
_USUAL_DEFAULTS: Final = frozenset({"nextval", "now", "pg_backend_pid", "pg_current_xact_id"})


def _names(relation: str, numbers: str) -> str:
    return (
        f"ARRAY(SELECT a.attname FROM unnest({numbers}) WITH ORDINALITY AS n(number, place) "
        f"JOIN pg_attribute a ON a.attrelid = {relation} AND a.attnum = n.number ORDER BY n.place)"
    )


def _name(relation: str) -> str:
    return (
        "(SELECT ARRAY[n.nspname, r.relname] FROM pg_class r JOIN pg_namespace n ON n.oid = r.relnamespace "
        f"WHERE r.oid = {relation})"
    )


def _collation(oid: str) -> str:
    """Select the qualified name of a collation that can equate different texts, or else an empty string."""
    return (
        "coalesce((SELECT format('%s.%I', collnamespace::regnamespace, collname) FROM pg_collation l "
        f"WHERE l.oid = {oid} AND NOT collisdeterministic), '')"
    )


def _called_code(code: str) -> str:
    """Select the definitions of the functions that this code calls, at any depth. Any function of the name counts."""
    return f"""(
      WITH RECURSIVE called(definition) AS (
        SELECT ({code}) COLLATE "C"
        UNION
        SELECT pg_get_functiondef(f.oid) COLLATE "C"
        FROM called, regexp_matches(definition COLLATE "default", '(\\w+)"?\\s*\\(', 'g') AS word, pg_proc f
        WHERE f.proname = ANY (ARRAY[word[1], lower(word[1])]::name[])
          AND f.prokind IN ('f', 'p') AND f.pronamespace <> 'pg_catalog'::regnamespace
      ) SELECT string_agg(definition, ';' ORDER BY definition) FROM called)"""


def _policies(role: str) -> str:
    """Select the policies of the table `me` that apply to a role, or null if row security does not apply to it."""
    return f"""(
      SELECT ARRAY(
        SELECT json_build_object(
          'name', polname, 'command', polcmd, 'is_permissive', polpermissive,
          'using', pg_get_expr(polqual, polrelid), 'check', pg_get_expr(coalesce(polwithcheck, polqual), polrelid))
        FROM pg_policy WHERE polrelid = me.oid AND EXISTS (
          SELECT FROM unnest(polroles) given
          WHERE CASE given WHEN 0 THEN true ELSE pg_has_role(r.oid, given, 'usage') END)
        ORDER BY polname)
      FROM pg_roles r WHERE rolname = {role} AND relrowsecurity AND NOT (rolsuper OR rolbypassrls)
        AND (relforcerowsecurity OR NOT pg_has_role(r.oid, relowner, 'usage')))"""


# Fields that older releases lack are read through to_jsonb.
_COMPARISON: Final = f"""
'nulls_are_equal', to_jsonb(i) @> '{{"indnullsnotdistinct": true}}',
'collations', ARRAY(
  SELECT {_collation("indcollation[place]")} FROM generate_series(0, indnkeyatts - 1) place ORDER BY place)
"""
_TABLE: Final = f"""
WITH RECURSIVE me AS (
  SELECT c.*, coalesce(pg_partition_root(c.oid)::oid, c.oid) AS root
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = $1 AND c.relname = $2
), below AS (
  SELECT oid FROM me UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = below.oid
), family AS (
  SELECT root AS oid FROM me UNION SELECT relid::oid FROM me, pg_partition_tree(root)
)
SELECT json_build_object(
  'kind', relkind, 'root', {_name("me.root")}, 'is_on_path', pg_table_is_visible(me.oid),
  'has_row_security', relrowsecurity,
  'heirs', ARRAY(SELECT {_name("below.oid")} FROM below WHERE below.oid <> me.oid AND me.relkind = 'r'),
  'rights', ARRAY(
    SELECT r FROM unnest(ARRAY['select', 'insert', 'update', 'delete']) r
    WHERE has_table_privilege($4::name, me.oid, r)
       OR CASE WHEN r IN ('insert', 'update') THEN has_any_column_privilege($4::name, me.oid, r) END),
  'reader_policies', {_policies("$3::name")}, 'writer_policies', {_policies("$4::name")},
  'checks', ARRAY(
    SELECT json_build_object(
      'name', conname, 'condition', pg_get_expr(conbin, conrelid),
      'is_testable', NOT connoinherit AND NOT EXISTS (
        SELECT FROM pg_depend JOIN pg_proc p ON refclassid = 'pg_proc'::regclass AND p.oid = refobjid
        WHERE classid = 'pg_constraint'::regclass AND objid = k.oid AND provolatile <> 'i'))
    FROM pg_constraint k WHERE conrelid = me.oid AND contype = 'c' AND NOT to_jsonb(k) @> '{{"conenforced": false}}'
    ORDER BY conname),
  'domain_checks', ARRAY(
    SELECT json_build_object('name', conname, 'condition', pg_get_expr(conbin, 0), 'column', attname)
    FROM pg_attribute JOIN pg_constraint k ON contypid = atttypid
    WHERE attrelid = me.oid AND NOT attisdropped AND contype = 'c' AND NOT convalidated ORDER BY attnum, conname),
  'expression_indexes', ARRAY(
    SELECT json_build_object(
      'name', x.relname, 'condition', coalesce(pg_get_expr(indpred, indrelid), 'true'),
      'keys', ARRAY(SELECT pg_get_indexdef(indexrelid, place, true) FROM generate_series(1, indnkeyatts) place),
      {_COMPARISON})
    FROM pg_index i JOIN pg_class x ON x.oid = indexrelid
    WHERE indrelid = me.oid AND indisunique AND indisvalid AND (indpred IS NOT NULL OR indexprs IS NOT NULL)
    ORDER BY x.relname),
  'columns', ARRAY(
    SELECT json_build_object(
      'denied', ARRAY(
        SELECT r FROM unnest(ARRAY['insert', 'update']) r WHERE NOT has_column_privilege($4::name, me.oid, attnum, r)),
      'closed_schemas', ARRAY(
        SELECT DISTINCT nspname FROM pg_type used JOIN pg_namespace n ON n.oid = used.typnamespace
        WHERE used.oid IN (t.oid, t.typbasetype) AND NOT has_schema_privilege($4::name, n.oid, 'usage')),
      'name', attname, 'type', format_type(atttypid, atttypmod),
      'base', format_type(CASE WHEN typtype = 'd' THEN typbasetype ELSE atttypid END, -1),
      'default', coalesce(pg_get_expr(adbin, adrelid), pg_get_expr(typdefaultbin, 0), ''),
      'key_collation', {_collation("attcollation")},
      'is_text', typcategory = 'S', 'is_required', attnotnull,
      'is_generated', attgenerated <> '', 'is_serial', attidentity <> '', 'has_words', {HAS_WORDS},
      'is_hidden', NOT (has_column_privilege($3::name, me.oid, attnum, 'select')
                        AND has_schema_privilege($3::name, me.relnamespace, 'usage')))
    FROM pg_attribute JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
    WHERE attrelid = me.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
  'uniques', ARRAY(
    SELECT json_build_object(
      'name', x.relname, 'is_immediate', indimmediate, 'is_of_root', indrelid = me.root,
      'columns', {_names("indrelid", "(indkey::int2[])[0:indnkeyatts - 1]")},
      {_COMPARISON})
    FROM pg_index i JOIN pg_class x ON x.oid = indexrelid
    WHERE indrelid IN (me.oid, me.root) AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
    ORDER BY NOT indisprimary, x.relname),
  'foreign_keys', ARRAY(
    SELECT json_build_object(
      'child', {_name("conrelid")}, 'columns', {_names("conrelid", "conkey")},
      'parent', {_name("confrelid")}, 'parent_columns', {_names("confrelid", "confkey")},
      'cleared', {_names("conrelid", "translate(to_jsonb(k) ->> 'confdelsetcols', '[]', '{}')::int2[]")},
      'on_delete', confdeltype, 'on_update', confupdtype, 'is_deferred', condeferred,
      'is_from', conrelid IN (me.oid, me.root), 'is_to', confrelid IN (TABLE family))
    FROM pg_constraint k
    WHERE contype = 'f' AND conparentid = 0 AND (conrelid IN (me.oid, me.root) OR confrelid IN (TABLE family))
      AND NOT to_jsonb(k) @> ANY (ARRAY['{{"conenforced": false}}', '{{"conperiod": true}}']::jsonb[])
    ORDER BY conname, conrelid),
  'triggers', ARRAY(
    SELECT DISTINCT ON (tgname, tgfoid) json_build_object(
      'name', tgname, 'type', tgtype, 'columns', {_names("tgrelid", "tgattr::int2[]")},
      'oid', tgfoid::bigint, 'is_conditional', tgqual IS NOT NULL OR tgrelid <> me.oid,
      'function', proname, 'code', prosrc, 'arguments', encode(tgargs, 'escape'),
      'language', (SELECT lanname FROM pg_language l WHERE l.oid = prolang), 'settings', proconfig,
      'called_code', {_called_code("p.prosrc")})
    FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
    WHERE tgrelid IN (TABLE below) AND NOT tgisinternal AND tgenabled IN ('O', 'A')
    ORDER BY tgname, tgfoid, tgrelid <> me.oid),
  'rules', ARRAY(
    SELECT json_build_object(
      'name', rulename, 'event', ev_type, 'is_instead', is_instead, 'is_conditional', ev_qual::text <> '<>',
      'code', pg_get_ruledef(oid), 'called_code', {_called_code("pg_get_ruledef(w.oid)")})
    FROM pg_rewrite w WHERE ev_class = me.oid AND ev_type <> '1' AND ev_enabled IN ('O', 'A') ORDER BY rulename)
) FROM me
"""
_RESOLVE: Final = """
SELECT given ->> 0, given ->> 1, nspname, relname
FROM json_array_elements($1::json) given
JOIN pg_class c ON relname = (given ->> 1)::name JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f')
  AND CASE given ->> 0 WHEN '' THEN pg_table_is_visible(c.oid) ELSE nspname = (given ->> 0)::name END
"""
_SINGLE_COLUMN_KEYS: Final = """
SELECT DISTINCT ON (a.attname, confrelid, conrelid = confrelid) c.relname, a.attname, pn.nspname, p.relname, pa.attname
FROM pg_constraint JOIN pg_class c ON c.oid = conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_class p ON p.oid = confrelid JOIN pg_namespace pn ON pn.oid = p.relnamespace
JOIN pg_attribute a ON a.attrelid = conrelid AND a.attnum = conkey[1]
JOIN pg_attribute pa ON pa.attrelid = confrelid AND pa.attnum = confkey[1]
WHERE contype = 'f' AND conparentid = 0 AND cardinality(conkey) = 1 AND n.nspname = $1
"""
_FUNCTIONS_OF_VIEWS: Final = """
WITH RECURSIVE used(class, oid) AS (
  SELECT 'pg_class'::regclass::oid, c.oid
  FROM json_array_elements($1::json) given
  JOIN pg_namespace n ON nspname = (given ->> 0)::name
  JOIN pg_class c ON relnamespace = n.oid AND relname = (given ->> 1)::name
  UNION
  SELECT refclassid, refobjid FROM used
  JOIN pg_class c ON class = 'pg_class'::regclass AND c.oid = used.oid AND relkind = 'v'
  JOIN pg_rewrite r ON ev_class = c.oid AND ev_type = '1'
  JOIN pg_depend ON classid = 'pg_rewrite'::regclass AND objid = r.oid
)
SELECT nspname, proname FROM used
JOIN pg_proc p ON class = 'pg_proc'::regclass AND p.oid = used.oid JOIN pg_namespace n ON n.oid = pronamespace
"""
_UNSAFE_FUNCTIONS: Final = f"""
SELECT DISTINCT proname, lanname IN ('c', 'internal') OR nspname = 'pg_catalog'
FROM json_array_elements($1::json) given
JOIN pg_proc p ON proname = (given ->> 1)::name
JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
WHERE (pg_function_is_visible(p.oid) OR nspname = (given ->> 0)::name) AND prorettype <> 'trigger'::regtype
  AND ((given ->> 2)::boolean OR (pronargs >= 1 AND pronargs - pronargdefaults <= 1))
  AND (provolatile = 'v' OR {RUNS_TEXT}
       OR provolatile = 's' AND CASE nspname
       WHEN 'pg_catalog' THEN proname ~ '^pg_|_to_xml' ELSE lanname NOT IN ('c', 'internal') END)
ORDER BY 1
"""
_ROLES: WeakKeyDictionary[Database, tuple[str, str]] = WeakKeyDictionary()


class PostgresqlCatalog(Catalog):
    """Either login can read it. It is given the names of their roles."""

    def __init__(self, reader: str, writer: str) -> None:
        super().__init__(writer)
        self._roles = (reader, writer)

    @classmethod
    async def open(cls, database: Database) -> Self:
        if database not in _ROLES:  # behind a pooler, a login's name need not be its role's
            roles = []
            for transaction in (database.reading, database.describing_writer):
                async with transaction() as session:
                    roles.append((await session.run("SELECT current_user")).rows[0][0])
            _ROLES[database] = (roles[0], roles[1])
        return cls(*_ROLES[database])

    async def resolve(self, session: Session, names: Collection[Name]) -> dict[Name, Name]:
        found = await self.queries.rows(session, _RESOLVE, json.dumps(sorted(names)))
        return {(row[0], row[1]): (row[2], row[3]) for row in found}

    async def single_column_keys(self, session: Session, schema: str) -> list[ColumnKey]:
        found = await self.queries.rows(session, _SINGLE_COLUMN_KEYS, schema)
        return [ColumnKey((schema, row[0]), row[1], (row[2], row[3]), row[4]) for row in found]

    async def unsafe_functions(
        self, session: Session, calls: Collection[str], fields: Collection[Name], views: Collection[Table]
    ) -> list[str]:
        given = [(qualifier, name, name in calls) for qualifier, name in {*fields, *(("", name) for name in calls)}]
        if views:  # a view's functions run with the rights of whoever reads it
            names = json.dumps([(view.schema, view.name) for view in views])
            inside = await self.queries.rows(session, _FUNCTIONS_OF_VIEWS, names)
            given += [(schema, name, True) for schema, name in inside]
        if not given:
            return []
        found = await self.queries.rows(session, _UNSAFE_FUNCTIONS, json.dumps(sorted(given)))
        return [name for name, is_compiled in found if not (name in _HARMLESS and is_compiled == "t")]

    async def written_by(self, session: Session, table: Table, trigger: Trigger) -> list[CodeWrite]:
        code = readable_code(trigger, _HARMLESS)
        writes = list(code_writes(code))
        has_query = any(code.at(index) == "from" and code.at(index - 1) != "distinct" for index in range(len(code)))
        used = code.qualified_names() if has_query else {write.table for write in writes}
        if not used:
            return []
        schemas = searched_schemas(trigger)
        spellings = {name: {(name[0] or schema, name[1]) for schema in schemas} for name in used}
        exact = await self.resolve(session, {each for names in spellings.values() for each in names})
        resolved: list[CodeWrite] = []
        for write in writes:
            # Functions can have different search paths, so every table that the name can mean counts.
            targets = {exact[name] for name in spellings.get(write.table, ()) if name in exact}
            if not targets:
                raise UnknownWrites(f"writes to {write.table[1]}, which Remit cannot find")
            resolved += [replace(write, table=name) for name in sorted(targets)]
        await self._require_no_indirect_calls(session, set(exact.values()), resolved)
        return resolved

    async def _require_no_indirect_calls(
        self, session: Session, used: Collection[Name], writes: Collection[CodeWrite]
    ) -> None:
        """A view that a trigger reads, or a default of a row that it inserts, can call a function that writes."""
        relations = await together(session, [self.table(session, name) for name in sorted(used)])
        filled = {write.table for write in writes if "insert" in write.actions}
        columns = (
            column for each in relations if (each.schema, each.name) in filled for column in each.columns.values()
        )
        defaults = tokens_of(" ".join(column.default for column in columns), "postgresql")
        calls = defaults.calls - _USUAL_DEFAULTS
        qualified = [name for name in defaults.qualified_names() if name[1] in calls]
        views = [each for each in relations if each.kind == "view"]
        if unsafe := await self.unsafe_functions(session, calls, qualified, views):
            raise UnknownWrites(f"runs {unsafe[0]} through a view or a default")

    async def _load(self, session: Session, name: Name) -> Table:
        rows = await self.queries.rows(session, _TABLE, *name, *self._roles)
        if not rows:
            raise Rejected(ErrorCode.INVALID_SQL, f"The table {'.'.join(name)} does not exist.")
        found = json.loads(rows[0][0])
        for column in found["columns"]:
            column["is_hidden"] |= any(session.settings.hides(*each, column["name"]) for each in (name, found["root"]))
        columns = {each["name"]: Column(**each) for each in found["columns"]}
        keys = (
            tuple(each["columns"])
            for each in found["uniques"]
            if each["is_of_root"] and all(columns[column].is_required for column in each["columns"])
        )
        return Table(
            schema=name[0],
            name=name[1],
            label=name[1] if found["is_on_path"] else ".".join(name),
            kind=_KINDS.get(found["kind"], "relation"),
            root=quoted(*found["root"]),
            columns=columns,
            key=next(keys, ()),
            uniques={each["name"]: tuple(each["columns"]) for each in found["uniques"] if each["is_immediate"]},
            comparisons={each["name"]: _comparison(each, columns) for each in found["uniques"]},
            references=tuple(_foreign_key(each) for each in found["foreign_keys"] if each["is_from"]),
            referenced_by=tuple(_foreign_key(each) for each in found["foreign_keys"] if each["is_to"]),
            triggers=(*map(_trigger, found["triggers"]), *map(_rule, found["rules"])),
            rights=frozenset(found["rights"]),
            has_row_security=found["has_row_security"],
            is_inherited=bool(found["heirs"]),
            heirs=tuple(quoted(*each) for each in found["heirs"]),
            checks=(*(Check(**each) for each in found["checks"]), *map(_domain_check, found["domain_checks"])),
            expression_indexes=tuple(ExpressionIndex(**each) for each in found["expression_indexes"]),
            policies=_conditions(found["writer_policies"]),
            is_filtered=_conditions(found["reader_policies"]).get("select", "true") != "true",
            reader_policies=tuple(each["name"] for each in found["reader_policies"] or () if each["command"] in "r*"),
        )


def _conditions(policies: list[dict[str, Any]] | None) -> dict[str, str]:
    """Combine a role's policies as PostgreSQL does: one permissive policy and all restrictive ones must hold."""
    if policies is None:
        return {}
    conditions = {}
    for command, letter in _POLICY_COMMANDS.items():
        clause = "check" if command in ("insert", "updated") else "using"
        applying = [each for each in policies if each["command"] in (letter, "*") and each[clause]]
        permissive = [each[clause] for each in applying if each["is_permissive"] and each[clause] != "false"]
        required = [each[clause] for each in applying if not each["is_permissive"] and each[clause] != "true"]
        if "true" not in permissive:
            required.append(" OR ".join(permissive) or "false")
        if "false" in required:
            conditions[command] = "false"
        else:
            conditions[command] = " AND ".join(f"({each})" for each in required) or "true"
    return conditions


def _comparison(index: dict[str, Any], columns: dict[str, Column]) -> Comparison:
    """All deterministic collations agree on what is equal, so "C" stands for any of them."""
    collations = (
        collation or ('"C"' if columns[name].key_collation else "")
        for name, collation in zip(index["columns"], index["collations"], strict=True)
    )
    return Comparison(tuple(collations), index["nulls_are_equal"])


def _domain_check(found: dict[str, Any]) -> Check:
    """Return a domain's NOT VALID constraint as one on a column. A cast tests new values, but old ones may fail it."""
    text = tokens_of(found["condition"], "postgresql")
    values = (text[index : index + 1] for index in range(len(text)) if text.at(index) == "value")
    condition = text.substituting((each, quoted(found["column"])) for each in values)
    return Check(found["name"], condition, is_testable=True, is_for_whole_row=False)


def _foreign_key(found: dict[str, Any]) -> ForeignKey:
    return ForeignKey(
        child=tuple(found["child"]),
        columns=tuple(found["columns"]),
        parent=tuple(found["parent"]),
        parent_columns=tuple(found["parent_columns"]),
        cleared=tuple(found["cleared"] or found["columns"]),
        on_delete=_REFERENTIAL[found["on_delete"]],
        on_update=_REFERENTIAL[found["on_update"]],
        is_deferred=found["is_deferred"],
    )


def _trigger(found: dict[str, Any]) -> Trigger:
    arguments = found["arguments"].split("\\000")
    code = f"{arguments[0]} := now()" if found["function"] == "moddatetime" else found["code"]
    return Trigger(
        name=found["name"],
        kind="trigger",
        actions=frozenset(action for action, bit in _TRIGGER_BITS.items() if found["type"] & bit),
        columns=frozenset(found["columns"]),
        code=" ".join([code, *arguments]),
        called_code=found["called_code"],
        is_conditional=found["is_conditional"],
        is_before_row=found["type"] & _BEFORE_ROW_BITS == _BEFORE_ROW_BITS,
        function=found["oid"],
        language=found["language"],
        function_settings="\n".join(found["settings"] or ()),
    )


def _rule(found: dict[str, Any]) -> Trigger:
    return Trigger(
        name=found["name"],
        kind="rule",
        actions=frozenset({_RULE_EVENTS[found["event"]]}),
        columns=frozenset(),
        code=found["code"].partition(" DO ")[2],
        called_code=found["called_code"],
        is_instead=found["is_instead"],
        is_conditional=found["is_conditional"],
    )
