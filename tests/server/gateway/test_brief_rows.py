"""A brief status omits only those values of a write's rows that a model can infer."""

import pytest

from server.endpoints.brief_rows import with_brief_rows


def row(action="update", table="item", **values):
    return {"action": action, "table": table, "values": values}


def status(rows, updated=None, **output):
    counts = {"inserted": 0, "updated": updated or len(rows), "deleted": 0}
    return {"untrusted": {"results": {"call": counts | {"output": counts | {"first_rows": rows} | output}}}}


def brief_output(*arguments, **output):
    return with_brief_rows(status(*arguments, **output))["untrusted"]["results"]["call"]["output"]


@pytest.mark.parametrize(
    "second", [row("insert", id=1, n=5), row(table="other", id=1, n=5), row(id=1), row(id=1, n=5, more=None)]
)
def test_a_row_of_another_kind_stays_whole(second):
    assert brief_output([row(id=1, n=5), second])["first_rows"][1] == second


@pytest.mark.parametrize("value", [None, True, 1.0, "1"])
def test_a_value_that_differs_in_any_way_stays(value):
    rows = brief_output([row(id=1, n=1), row(id=2, n=value)])["first_rows"]
    assert repr(rows[1]) == repr({"values": {"id": 2, "n": value}})


def test_a_complete_list_keeps_every_row_and_a_sample_keeps_new_rows():
    rows = [row(id=number) for number in range(10)]
    assert len(brief_output(rows)["first_rows"]) == 10
    assert len(brief_output([*rows, row("insert", id=11)], 500)["first_rows"]) == 11


def test_the_effects_of_triggers_and_other_notes_stay():
    assert brief_output([row(id=1)], by_triggers=[{"table": "log"}])["by_triggers"] == [{"table": "log"}]
    noted = with_brief_rows(status([row(id=number) for number in range(20)], 200) | {"note": "Your access ends soon."})
    assert noted["note"].startswith("Your access ends soon. ")
    assert "detail=detailed" in noted["note"]


@pytest.mark.parametrize("rows", [["a", "b"], [{"values": 1}], "text"])
def test_another_connectors_field_of_the_same_name_is_left_alone(rows):
    assert with_brief_rows(status(rows)) == status(rows)
