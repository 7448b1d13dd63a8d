"""Keeps, between the tests of one process, results that a process of Remit computes only once anyway.

Tests open thousands of journals and homes in one process. Each would compile the same SQL, parse the same server
file and check the same JSON Schemas again, which takes longer than many tests do.
"""

import copy
import functools
import pickle
import tomllib

from jsonschema import Draft7Validator, Draft202012Validator
from pydantic import BaseModel
from sqlalchemy import Engine, event

from execution.store import schema
from server.doctor import packages
from server.intents.wrapped import file as wrapped_file

STATEMENTS_MAX = 5_000
FILES_MAX = 8
MODELS_MAX = 256


class CompiledSql(dict):
    """SQLAlchemy's keys begin with the dialect, of which each engine has its own. Here its class counts."""

    def get(self, key):
        return super().get((type(key[0]), *key[1:]))

    def __setitem__(self, key, compiled):
        if len(self) >= STATEMENTS_MAX:
            self.clear()
        super().__setitem__((type(key[0]), *key[1:]), compiled)


def share_compiled_sql():
    """PostgreSQL is left out, because its dialect depends on the server."""
    compiled = CompiledSql()

    @event.listens_for(Engine, "engine_connect")
    def use_it(conn):
        if conn.dialect.name == "sqlite":
            conn.execution_options(compiled_cache=compiled)


def repeat_table_definitions():
    """Create each journal with the statements that created the first one on the same kind of database."""
    create_all, statements = schema.METADATA.create_all, {}

    def create(conn, **options):
        if options != {"checkfirst": False}:
            create_all(conn, **options)
        elif conn.dialect.name in statements:
            for statement, parameters in statements[conn.dialect.name]:
                conn.exec_driver_sql(statement, parameters)
        else:
            statements[conn.dialect.name] = statements_of(create_all, conn, **options)

    schema.METADATA.create_all = create


def statements_of(work, conn, **options):
    """Run `work`, and return what it sent to the database."""
    sent = []

    def record(_conn, _cursor, statement, parameters, *_):
        sent.append((statement, parameters))

    event.listen(conn, "before_cursor_execute", record)
    try:
        work(conn, **options)
    finally:
        event.remove(conn, "before_cursor_execute", record)
    return sent


def remember_valid_schemas(validator):
    """The MCP client checks each tool's output schema in every session, and `remit wrap` each input schema."""
    check, valid = validator.check_schema, set()

    def check_once(candidate, **options):
        if (key := hash(repr((candidate, options)))) not in valid:
            check(candidate, **options)
            valid.add(key)

    validator.check_schema = staticmethod(check_once)


def remember_json_schemas():
    """Each opening of a home describes the same models of its connectors. Callers change the copy that they get."""
    describe = functools.lru_cache(MODELS_MAX)(BaseModel.model_json_schema.__func__)

    def copy_of_schema(model, *arguments, **options):
        return copy.deepcopy(describe(model, *arguments, **options))

    BaseModel.model_json_schema = classmethod(copy_of_schema)


def remember_parsed_toml():
    """`remit wrap` parses a server's file a dozen times, and each command the settings. Callers change the result."""
    parse = tomllib.loads
    pickled = functools.lru_cache(FILES_MAX)(lambda text, **options: pickle.dumps(parse(text, **options)))
    tomllib.loads = lambda text, /, **options: pickle.loads(pickled(text, **options))


def walk_packages_once():
    """`remit doctor` reads the permissions of every file of Remit's own source, which no test changes."""
    walk = packages._paths_writable_by_others
    packages._paths_writable_by_others = functools.cache(lambda place: tuple(walk(place)))


@functools.cache
def install():
    for validator in (Draft7Validator, Draft202012Validator):
        remember_valid_schemas(validator)
    share_compiled_sql()
    repeat_table_definitions()
    remember_json_schemas()
    remember_parsed_toml()
    walk_packages_once()
    wrapped_file.parse_wrapped_file = functools.lru_cache(FILES_MAX)(wrapped_file.parse_wrapped_file)
