"""Lists calls of a database's built-in functions for `twin_drawing`."""

from tests.adapters.database.privacy.twin_drawing import Catalog

_POSTGRESQL_FUNCTIONS = """
SELECT proname, ARRAY(SELECT format_type(each, NULL) FROM unnest(proargtypes) each), coalesce(proargnames, '{}')
FROM pg_proc
WHERE pronamespace = 'pg_catalog'::regnamespace AND prokind = 'f' AND has_function_privilege(oid, 'EXECUTE')
  AND (provolatile <> 'v' OR 'query' = ANY (proargnames)) AND prorettype <> 'internal'::regtype
ORDER BY 1, 2
"""
_VALUES = {
    "text": "({})::text",
    "name": "({})::name",
    "character": "({})::bpchar",
    "bytea": "convert_to({}, 'UTF8')",
    "json": "to_json({})",
    "jsonb": "to_jsonb({})",
    "anyelement": "({})::text",
    '"any"': "({})::text",
    "anyarray": "ARRAY[{}]",
    "text[]": "ARRAY[{}]",
    "tsvector": "to_tsvector({})",
}
_CONSTANTS = {"integer": "3", "boolean": "true", "regconfig": "'simple'", "jsonpath": "'$'", "text": "'k'"}
_SOURCES = {"query": "'SELECT * FROM {}'", "schema": "'public'", "targetns": "''"}
_SQLITE_FUNCTIONS = """
SELECT DISTINCT name, narg FROM pragma_function_list
WHERE builtin AND type = 's' AND flags & 2048 AND narg <> 0 AND name GLOB '[a-z]*' ORDER BY 1, 2
"""
"""The flag is that of deterministic functions."""
# MySQL has no catalog of its built-in functions.
_MYSQL_FUNCTIONS = """
ascii({}) ord({}) bit_length({}) crc32({}) sha1({}) sha2({},256) soundex({}) quote({}) to_base64({}) from_base64({})
compress({}) weight_string({}) lcase({}) right({},9) mid({},2,9) lpad({},9,'x') insert({},3,1,'x') conv({},36,10)
substring_index({},'4',1) locate('k',{}) strcmp({},'m') least({},'m') greatest({},'m') field({},'m') elt(1,{})
find_in_set('k',{}) make_set(1,{}) export_set(1,{},'x',',',1) concat_ws(',',{},1) regexp_replace({},'[0-9]','')
regexp_substr({},'[a-z][0-9][A-Z]') regexp_instr({},'[a-m]') json_quote({}) json_array({}) json_object({},1)
json_keys({}) json_valid({}) json_type({}) json_length({}) json_depth({}) inet_aton({}) inet6_aton({}) unhex({})
str_to_date({},'%Y') date_format('2020-01-02',{}) st_geomfromtext({}) updatexml('<a/>',{},'b') aes_encrypt({},'k')
"""


def catalog_of(db):
    if db.is_mysql:
        return Catalog(_MYSQL_FUNCTIONS.split(), [])
    if db.is_sqlite:
        calls = [(name, ["{}", "2", "9"][: count if count > 0 else 2]) for name, count in db.sql(_SQLITE_FUNCTIONS)]
        return Catalog([_call(*each) for each in calls], [])
    functions = []
    readers = []
    for name, types, names in db.sql(_POSTGRESQL_FUNCTIONS):
        named = [*names, *[""] * len(types)]
        if "regclass" in types or _SOURCES.keys() & names:
            known = _CONSTANTS | {"regclass": "'{}'"}
            arguments = [_SOURCES.get(label) or known.get(kind) for kind, label in zip(types, named, strict=False)]
            readers += [_call(name, arguments)] if all(arguments) else []
        elif first := next((kind for kind in types if kind in _VALUES), None):
            arguments = [_CONSTANTS.get(kind) or _VALUES.get(kind, "").replace("{}", "'k'::text") for kind in types]
            arguments[types.index(first)] = _VALUES[first]
            functions += [_call(name, arguments)] if all(arguments) else []
    return Catalog(functions, readers)


def _call(name, arguments):
    return f"{name}({', '.join(arguments)})"
