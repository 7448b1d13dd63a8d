"""The CSV file of a connector's `Export`."""

import csv
import io
from datetime import datetime
from decimal import Decimal

import pytest

from execution.intents.connectors.export import as_file
from remit import DecimalText, Export, Rejected


def cells_of(*values, secrets=()):
    content = as_file(Export(["value"], [[each] for each in values]), secrets).content
    return [cell for (cell,) in csv.reader(io.StringIO(content.decode("utf-8-sig"), newline=""))][1:]


def test_text_that_a_spreadsheet_would_evaluate_or_convert_gets_an_apostrophe():
    formulas = ["=1+1", "+49 30 1234", "-A1", "@SUM(A1)", "\t=A1", " \0=A1", "\u200b=A1", "\uff1dA1", "'quoted"]
    lookalikes = ["007", "1E5", "3/4", "€5", "MAR-01", "Sept2", "1 June", "9 am", "2027-01-31T10:00", "TRUE", "#N/A"]
    texts = [*formulas, *lookalikes]
    cells = cells_of(*texts)
    assert [cell[0] for cell in cells] == ["'"] * len(texts)
    assert [cell.replace("'", "") for cell in cells] == [text.replace("'", "") for text in texts]
    assert cells_of("a;=A1", "a\r=A1") == ["a;'=A1", "a\r'=A1"]


def test_other_text_is_unchanged():
    texts = ["E", "May", "SKU-1", 'a "b", c', "one\r\ntwo\tthree", "soft\u00adhyphen", "NULL", "12 Main St"]
    assert cells_of(*texts) == texts


def test_only_what_has_the_form_of_a_number_is_written_as_one():
    numbers = [-5, 0.1 + 0.2, Decimal("19.90"), DecimalText("-1e-07")]
    assert cells_of(*numbers) == ["-5", "0.30000000000000004", "19.90", "-1e-07"]
    assert cells_of(DecimalText("-1+A1"), DecimalText("0042"), 10**15 + 1) == ["'-1+A1", "'0042", "'1000000000000001"]


def test_a_row_with_only_a_null_is_still_a_row():
    assert cells_of(None, "a") == ["", "a"]


def test_a_time_that_has_no_place_in_utc_stays_text():
    assert cells_of(datetime.fromisoformat("9999-12-31 23:00:00-05:00")) == ["'9999-12-31 23:00:00-05:00"]


def test_the_connectors_own_secrets_are_masked():
    masked, plain = cells_of("key s3cret-of-remit here", "plain", secrets=["s3cret-of-remit"])
    assert "s3cret" not in masked
    assert plain == "plain"


@pytest.mark.parametrize("limit", ["ROWS_MAX", "BYTES_MAX"])
def test_endless_rows_are_refused(monkeypatch, limit):
    monkeypatch.setattr(Export, limit, 1000)
    with pytest.raises(Rejected) as caught:
        as_file(Export(["value"], iter(lambda: ["x"], None)), ())
    assert caught.value.code == "result_too_large"
