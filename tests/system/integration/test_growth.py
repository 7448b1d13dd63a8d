"""Work grows in proportion to the input, and input beyond a limit gets a refusal that says so."""

import json
import threading
from types import SimpleNamespace

import pytest

from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads.readings import Reading
from adapters.database.stale_reads.session_reads import SessionReads
from adapters.database.statement.text import NESTING_MAX
from adapters.database.write import tool as sql_tool
from adapters.database.write.normal_form import normal_form
from adapters.upstream.mcp_limits import VALUES_MAX
from execution.core.stale_reads import digests
from execution.intents.connectors import calls as connector_calls
from execution.intents.user_code import UserCodeError, catch_user_errors
from execution.text.diffs.value_lines import lay_out_both
from server.gateway import arguments
from server.gateway.errors import GatewayRefused
from server.gateway.wrapped import normalize_options
from server.intents.cipher import HomeCipher
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import steady_notes as steady_notes
from tests.adapters.database.wrapping import change, wrapped
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.connectors import connected, message
from tests.support.stale_reads import let_pass, rows
from tests.support.work import calls_of, lines_run
from tests.testbeds.tools_mcp import Upstream, tool


def create_table(db, name, row_count, columns):
    names = [f"field_{number}" for number in range(columns)]
    values = ", ".join(f"({row + 1}{', 7' * columns})" for row in range(row_count))
    db.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, {' text, '.join(names)} text)")
    db.sql(f"INSERT INTO {name} VALUES {values}")
    return names


async def test_a_wide_update_looks_at_each_column_a_fixed_number_of_times(desk, lite, monkeypatch):
    tables = {f"wide_{count}": create_table(lite, f"wide_{count}", 3, count) for count in (4, 40)}
    await wrapped(desk, lite)
    spelled = calls_of(monkeypatch, Dialect, "name")
    looked_up = calls_of(monkeypatch, Dialect, "column")
    judged = calls_of(monkeypatch, type(lite.settings()), "hides")
    counts = []
    async with connected(desk) as agent:
        for table, names in tables.items():
            await agent.read("shop_sql", sql=f"SELECT {', '.join(f'upper({name})' for name in names)} FROM {table}")
            assignments = ", ".join(f"{name} = {name} || 'x'" for name in names)
            status = await agent.propose("shop_sql", change(f"UPDATE {table} SET {assignments} WHERE id > 0", 3))
            assert status["state"] == "AWAITING_APPROVAL", status
            counts.append([len(each) for each in (spelled, looked_up, judged)])
            for each in (spelled, looked_up, judged):
                each.clear()
    assert [many for few, many in zip(*counts, strict=True) if many > 11 * few] == []


async def test_a_written_row_is_not_compared_with_every_row_of_a_read(desk, lite, monkeypatch):
    create_table(lite, "item", 200, 1)
    await wrapped(desk, lite)
    compared = calls_of(monkeypatch, Reading, "_is_about_others")
    async with connected(desk) as agent:
        await agent.read("shop_sql", sql="SELECT * FROM item ORDER BY id LIMIT 100")
        status = await agent.propose("shop_sql", change("UPDATE item SET field_0 = 'new' WHERE id > 0", 200))
    assert status["state"] == "AWAITING_APPROVAL", status
    assert len(compared) < 1000


async def test_a_preview_is_described_and_masked_outside_the_event_loop(desk, lite, monkeypatch):
    create_table(lite, "item", 1, 1)
    await wrapped(desk, lite)
    described = calls_of(monkeypatch, sql_tool, "footprint_of")
    masked = calls_of(monkeypatch, connector_calls, "show_changes")
    async with connected(desk) as agent:
        await agent.propose("shop_sql", change("UPDATE item SET field_0 = 'new' WHERE id = 1"))
    assert described
    assert masked
    assert threading.current_thread() not in {*described, *masked}


async def test_a_later_write_neither_decrypts_nor_restores_the_same_old_reads(desk, lite, monkeypatch):
    async with rows(desk, lite) as system:
        for number in (7, *range(20, 39)):
            await system.read(number, "SELECT *, 0 AS line_7 FROM product WHERE id = {n} LIMIT 7")
        await let_pass(desk, 2)
        system.edit(7, "note = 'edited'")
        parsed = calls_of(monkeypatch, SessionReads, "_reading")
        assert (await system.write(7, "note = 'first'"))["error_code"] == "changed_since_read"
        assert len(parsed) < 5
        decrypted = calls_of(monkeypatch, HomeCipher, "decrypt")
        restored = calls_of(monkeypatch, digests, "_Restoring")
        assert (await system.write(7, "note = 'mine'"))["error_code"] == "changed_since_read"
    assert len(decrypted) < 10
    assert len(restored) < 10


def test_the_normal_form_of_many_parentheses_takes_linear_work():
    def form(depth):
        return normal_form([SimpleNamespace(sql=f"DELETE FROM a WHERE {'(' * depth}id = 1{')' * depth}")], "sqlite")

    assert form(NESTING_MAX) == form(0)
    assert lines_run(form, 200) < 11 * lines_run(form, 20)


def test_deep_nesting_is_refused_without_splitting_the_rest():
    def form(depth):
        return normal_form([SimpleNamespace(sql=f"DELETE FROM a WHERE {'(' * depth}id = 1{')' * depth}")], "sqlite")

    assert form(300)[0][0] == "refused"
    assert lines_run(form, 30_000) < 2 * lines_run(form, 300)


async def test_sql_is_refused_beyond_its_nesting_limit(desk, lite):
    create_table(lite, "item", 1, 1)
    await wrapped(desk, lite)
    condition = f"{'(' * (NESTING_MAX + 1)}id = 1{')' * (NESTING_MAX + 1)}"
    async with connected(desk) as agent:
        status = await agent.propose("shop_sql", change(f"DELETE FROM item WHERE {condition}"))
        read = await agent.read("shop_sql", sql=f"SELECT * FROM item WHERE {condition}")
        quoted = await agent.read("shop_sql", sql=f"SELECT length('{condition}')")
    assert (status["error_code"], read["untrusted"]["code"]) == ("unsupported_statement",) * 2
    assert str(NESTING_MAX) in message(status)
    assert quoted["untrusted"]["rows"] == [[str(len(condition))]]


@pytest.mark.parametrize("name", ["excerpt", "meta_description", "featured_image_alt", "redirect_to", "title", "slug"])
def test_an_overlong_line_is_refused_before_it_is_searched(name, monkeypatch):
    searched = []
    monkeypatch.setattr(arguments, "has_misleading_chars", searched.append)
    given = {"site": "blog", "article_id": "a", "version": 1, "title": "A", name: "x" * 5000}
    with pytest.raises(GatewayRefused) as refused:
        arguments.parse_arguments(arguments.ProposePublish, given)
    assert (refused.value.refusal.code, refused.value.refusal.field) == ("too_long", name)
    assert set(searched) <= {"A"}


def test_arguments_that_are_sent_as_text_have_the_same_limit_of_values():
    with pytest.raises(GatewayRefused, match="invalid_argument"):
        normalize_options({"arguments": json.dumps({"rows": [[]] * 50_000})})


@pytest.mark.parametrize("result", [{"text": "x" * 9 * 2**20}, {"values": [0] * VALUES_MAX}], ids=["bytes", "values"])
async def test_an_oversized_read_says_to_ask_for_less(desk, tmp_path, result):
    upstream = Upstream(tmp_path / "server", tool("find", read_only=True))
    await desk.wrapped("big", command=upstream.command)
    upstream.answer_with(structuredContent=result)
    async with connected(desk) as agent:
        refusal = await agent.read("big_find")
    assert (refusal["code"], refusal["retryable"]) == ("answer_too_large", False)
    assert "smaller part" in refusal["fix"]


def test_json_text_that_is_nested_too_deeply_is_compared_as_text():
    old, new = ("[" * 900 + digit + "]" * 900 for digit in "12")
    assert lay_out_both(old, new, lambda *texts: texts) == (old, new)


def test_a_stack_overflow_is_not_taken_for_a_lost_connection():
    with pytest.raises(UserCodeError) as raised, catch_user_errors("a preview"):
        raise RecursionError
    assert raised.value.is_bug
