"""A member of ErrorCode is stored, signed, logged and printed exactly like its string."""

import copy
import json
import sqlite3
from contextlib import closing

import pytest
import sqlalchemy as sa
import tomlkit
from psycopg.adapt import PyFormat, Transformer
from pydantic import JsonValue, TypeAdapter

from capabilities import strict_json
from capabilities.errors import CredentialCode
from execution.core import events
from remit import ErrorCode, Foreign, Rejected


def in_sqlite(code):
    with closing(sqlite3.connect(":memory:")) as connection:
        return connection.execute("select typeof(?), ?", (code, code)).fetchone()


def for_postgresql(code):
    dumper = Transformer().get_dumper(code, PyFormat.AUTO)
    return dumper.oid, bytes(dumper.dump(code))


def in_a_condition(code):
    condition = sa.column("error_code", sa.Text) == code
    return str(condition.compile(compile_kwargs={"literal_binds": True}))


FORMS = {
    "text": lambda code: (str(code), f"{code:>40}", f"{code!r} {code!a}", f"{[code]}"),
    "outcome": lambda code: repr(copy.deepcopy(Foreign(code=code))),
    "exception": lambda code: repr(Rejected(code, "text")),
    "json": lambda code: json.dumps({code: [code]}, indent=2),
    "journal": lambda code: events.canonical({code: [code]}),
    "signed": lambda code: strict_json.canonical({code: [code]}),
    "toml": lambda code: tomlkit.dumps({code: [code]}),
    "pydantic text": lambda code: type(TypeAdapter(str).validate_python(code, strict=True)),
    "pydantic json": lambda code: TypeAdapter(JsonValue).dump_json({"code": code}, warnings="error"),
    "key": lambda code: {"rate_limited": 1}.get(code),
    "sqlite": in_sqlite,
    "postgresql": for_postgresql,
    "condition": in_a_condition,
}


@pytest.mark.parametrize("form", FORMS)
def test_a_member_has_the_form_of_its_string(form):
    assert FORMS[form](ErrorCode.RATE_LIMITED) == FORMS[form]("rate_limited")


def test_each_member_is_named_after_its_string():
    assert [name for name, member in ErrorCode.__members__.items() if member != name.lower()] == []


def test_an_enum_that_shares_a_code_keeps_a_plain_value():
    assert type(CredentialCode.REVOKED.value) is str
