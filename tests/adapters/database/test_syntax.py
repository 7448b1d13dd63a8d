"""The front end for SQL splits conditions correctly, and notices the names that the parser has lost."""

import pytest

from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.syntax import parse
from adapters.database.statement.text import tokenize


@pytest.mark.parametrize(
    ("condition", "parts"),
    [
        ("(a AND (b AND NOT c))", ["a", "b", "NOT c"]),
        ("a AND b OR c", ["a AND b OR c"]),
        ("a AND b || c", ["a AND b || c"]),
        ("a BETWEEN 1 AND 2 AND (b OR c)", ["a BETWEEN 1 AND 2", "b OR c"]),
        ("CASE WHEN a AND t.end OR b THEN 1 END AND c", ["CASE WHEN a AND t.end OR b THEN 1 END", "c"]),
        ("a && b AND c", ["a", "b", "c"]),
        ("@x := a AND b", ["@x := a AND b"]),
        ("(SELECT a AND b)", ["(SELECT a AND b)"]),
    ],
)
def test_a_condition_is_split_only_where_all_parts_must_hold(condition, parts):
    assert list(map(str, conjuncts(tokenize(condition, "mysql")))) == parts


@pytest.mark.parametrize(
    ("kind", "sql", "name"),
    [
        ("postgresql", "SELECT date_trunc(config, made) FROM app", "config"),
        ("postgresql", "SELECT (app).config FROM app", "config"),
        ("mysql", "SELECT text 'x' FROM app", "text"),
        ("sqlite", "SELECT hex('app'.'config') FROM app", "config"),
    ],
)
def test_a_statement_is_not_understood_if_its_tree_has_lost_a_name(kind, sql, name):
    assert parse(sql, kind, ["other"]) is not None
    assert parse(sql, kind, [name]) is None


@pytest.mark.parametrize(
    ("kind", "sql"),
    [
        ("postgresql", "SELECT hex(config -> 'a'), day::text, extract(day FROM made), CAST(text AS text) FROM app"),
        ("mysql", "SELECT made + INTERVAL 1 day, day(made), a.config FROM app a JOIN b USING (text)"),
        ("sqlite", "SELECT app.'config', [text] FROM 'app'"),
    ],
)
def test_functions_types_and_units_are_no_lost_names(kind, sql):
    assert parse(sql, kind, ["app", "config", "day", "text"]) is not None


def test_the_parser_does_not_log_a_statement(caplog):
    assert parse("SELECT config -> '$[last]' FROM app", "mysql") is not None
    assert not caplog.records
