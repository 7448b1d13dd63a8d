"""A file gives exactly its values, or a refusal with the option under which it does."""

import io
import json
import re
import zipfile
from datetime import date, datetime
from decimal import Decimal

import pytest

from adapters.database.file_tables import FileTable
from adapters.database.files import table, workbook_lines
from remit import Rejected
from tests.support.database.files import ANY_REF, price_list, workbook

COLUMNS = {"sku": "text", "price": "number"}
ROWS = [("007", Decimal("1234.5")), ("Café", Decimal(-2))]


def rows_of(content, columns=COLUMNS, **options):
    content = content.encode() if isinstance(content, str) else content
    return table.read_table(content, FileTable(name="f", ref=ANY_REF, columns=columns, **options)).rows


def refusal_of(content, columns=COLUMNS, **options):
    with pytest.raises(Rejected) as refused:
        rows_of(content, columns, **options)
    return refused.value


def advised(message):
    return [json.loads(f"{{{each}}}") for each in re.findall(r'`("\w+": [^`]+)`', message)]


@pytest.mark.parametrize(
    "content",
    [
        "sku,price\n007,1234.5\nCafé,-2",
        "\ufeffsep=;\r\nPrices;\r\n;\r\n SKU ;Price\r\n 007 ;1234.50\r\n\r\nCafe\u0301;(2)\r\n;\r\n",
        "note\tsku\tprice\r\t007\t1.2345e3\rnote\tsku\tprice\rx\tCafé\t\u22122\r".encode("utf-16"),
        workbook(["Prices"], [], [None, "sku", "price"], [None, "007", 1234.5], [None, "Café", -2]),
    ],
    ids=["plain", "excel", "tabs", "workbook"],
)
def test_what_is_unambiguous_needs_no_option(content):
    assert rows_of(content) == ROWS


@pytest.mark.parametrize(
    ("content", "line", "option"),
    [
        ("sku;price\n007;1.234,5\nCafé;-2", 2, {"decimal": ","}),
        ('sku,price\n007,"1,234.5"\nCafé,-2', 2, {"decimal": "."}),
        ("sku,price\n007,1234.5\nCafé,-2".encode("cp1252"), 3, {"encoding": "cp1252"}),
        ("sku,price\n007,1234.5 €\nCafé,-2 €", 2, {"units": ["€"]}),
        ("sku,price\n,EUR\n007,1234.5\nCafé,-2", 2, {"skip_lines": [2]}),
        ("sku,price\n007,1234.5\nCafé,-2\nTotal,1232.5", 4, {"totals_row": True}),
        ("sku,price,note\n007,1234.5\nCafé,-2,", 2, {"ragged": True}),
    ],
)
def test_a_refusal_names_the_line_and_the_option_that_fits(content, line, option):
    message = refusal_of(content).message
    assert re.search(rf"\b[Ll]ine,? {line}\b", message)
    assert option in advised(message)
    assert rows_of(content, **option) == ROWS


def test_a_point_before_three_digits_is_read_only_if_its_meaning_is_known():
    content = "sku;price\na;1.234\nb;12"
    assert advised(refusal_of(content).message) == [{"decimal": "."}, {"decimal": ","}]
    assert rows_of(content, decimal=",")[0] == ("a", 1234)
    assert rows_of(f"{content}.5")[0] == ("a", Decimal("1.234"))


@pytest.mark.parametrize("cell", ["1,50", "1.2.3", "NaN", "1e999", "10²", "1_000", "--1", "12 34", "-"])
def test_text_that_is_no_number_is_never_read_as_one(cell):
    assert refusal_of(f"sku;price\na;{cell}", decimal=".").code == "file_unreadable"


def test_an_unquoted_decimal_comma_shifts_no_value():
    assert "Line 2" in refusal_of("sku,price,note\na,1,50,").message
    assert "Line 2" in refusal_of("sku,price\na,1,50", ragged=True).message


def test_a_sum_is_taken_for_totals_in_any_language():
    content = "sku,price\na,1\nb,2\nc,4\nSumme,7"
    assert {"totals_row": False} in advised(refusal_of(content).message)
    assert len(rows_of(content, totals_row=False)) == 4


def test_a_date_needs_its_format():
    columns = {"day": "date"}
    both = advised(refusal_of("day\n01/02/2026", columns).message)
    assert both == [{"date_format": "%d/%m/%Y"}, {"date_format": "%m/%d/%Y"}]
    assert advised(refusal_of("day\n01/02/2026\n13/02/2026", columns).message) == both[:1]
    assert rows_of("day\n01/02/2026", columns, **both[0]) == [(date(2026, 2, 1),)]
    assert rows_of("day\n46054", columns, date_format="serial") == [(date(2026, 2, 1),)]
    assert "timestamp" in refusal_of("day\n2026-02-01 10:00", columns).message


def test_a_file_without_a_header_or_with_a_heading_twice_gets_its_names_from_the_agent():
    assert "`header`" in refusal_of("007,1234.5\nCafé,-2").message
    assert rows_of("007,1234.5\nCafé,-2", header=["sku", "price"]) == ROWS
    twice = "sku,price,price\n007,0,1234.5\nCafé,0,-2"
    assert "`header`" in refusal_of(twice).message
    assert rows_of(twice, header=["sku", "old", "price"], skip_lines=[1]) == ROWS


@pytest.mark.parametrize(
    "content", ["", "sku,price\n,\n", 'sku,price\n"a,1\nb,2', b"PK\x03\x04 cut", "sku,price\na\0b,1"]
)
def test_an_empty_or_damaged_file_is_refused(content):
    assert refusal_of(content).code == "file_unreadable"


def test_a_workbook_keeps_its_types_and_merged_cells():
    moment = datetime(2026, 2, 1, 10, 30)  # noqa: DTZ001 (a cell has no zone)
    rows = (["code", "at", "ok", "n"], [4006381333931, moment, True, 0.1 + 0.2], [None, None, False, None])
    content = workbook(*rows, edit=lambda book: book.active.merge_cells("A2:A3"))
    found = rows_of(content, {"code": "text", "at": "timestamp", "ok": "boolean", "n": "number"})
    assert found == [("4006381333931", moment, True, Decimal("0.3")), ("4006381333931", None, False, None)]


@pytest.mark.parametrize(
    ("row", "cause"), [(["a", "=1+1"], "formula"), (["#N/A", 1], "error"), ([1234567890123456789, 1], "digits")]
)
def test_a_cell_whose_value_a_workbook_lacks_is_refused(row, cause):
    assert cause in refusal_of(workbook(["sku", "price"], row)).message


def test_two_sheets_with_the_columns_need_a_choice():
    def add_sheet(book):
        book.copy_worksheet(book.active)["B2"] = 9

    content = workbook(["sku", "price"], ["a", 1], edit=add_sheet)
    assert [rows_of(content, **each) for each in advised(refusal_of(content).message)] == [[("a", 1)], [("a", 9)]]


def test_too_many_rows_are_refused():
    columns = {"sku": "text"}
    assert len(rows_of(price_list(20_000), columns)) == 20_000
    assert refusal_of(price_list(20_001), columns).code == "file_too_large"


def test_a_workbook_that_unpacks_to_much_is_refused_unread(monkeypatch):
    monkeypatch.delattr(workbook_lines, "_run_reader")
    with zipfile.ZipFile(content := io.BytesIO(workbook(["sku", "price"])), "a", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("xl/sharedStrings2.xml", bytes(workbook_lines.UNPACKED_BYTES_MAX))
    assert refusal_of(content.getvalue()).code == "file_too_large"


@pytest.mark.parametrize("column", [90, 16_384])
def test_a_cell_far_from_the_others_does_not_end_the_worker(column):
    content = workbook(["sku", "price"], ["a", 1], edit=lambda book: book.active.cell(1_048_576, column, "x"))
    assert refusal_of(content).code == "file_too_large"
