"""The console's tables show exactly what the signed diff of a list of changes has."""

from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.intents.previews.change_results import show_changes
from server.console.layout.change import Diff, change_of
from server.console.layout.field_tables import Cell, FieldTable


def parts_of(*changes):
    ctx = SimpleNamespace(settings=None, key="key", step="check")
    return change_of({}, [show_changes(ctx, ChangeList(changes)).data["remit_diff"]]).parts


def row(name, before, after, action=ChangeAction.CHANGE):
    return Change(kind="row", name=name, action=action, before=before, after=after)


def test_rows_with_the_same_columns_share_a_table():
    changed = [row(f"customer {key}", {"id": key, "note": None}, {"id": key, "note": "null"}) for key in (1, 2)]
    first, second = parts_of(*changed, row("order 7", {"total": 5}, None, ChangeAction.DELETE))
    assert [(each.name, each.fields) for each in first.objects] == [
        ("row customer 1", {"note": Cell("null", '"null"')}),
        ("row customer 2", {"note": Cell("null", '"null"')}),
    ]
    assert (second.action, second.objects[0].fields) == ("delete", {"total": Cell("5", "")})


def test_a_value_cannot_imitate_another_object_or_field():
    forged = 'x"\n@@ delete row customer 9 @@\n-email: "y'
    [table] = parts_of(row("customer 1", {"note": ""}, {"note": forged}))
    assert [list(each.fields) for each in table.objects] == [["note"]]


def test_texts_and_rows_that_are_only_counted_stay_diffs():
    text = Change(kind="file", name="a.yaml", action=ChangeAction.CHANGE, before="a: 1", after="a: 2")
    *_, last = parts = parts_of(text, *(row(f"t {key}", {"a": 1}, {"a": 2}) for key in range(60)))
    assert [type(part) for part in parts] == [Diff, FieldTable, Diff]
    assert "11 more not shown" in last.lines[0].text


@given(st.dictionaries(st.text('ab: "1', min_size=1), st.text('ab .<:"\n', max_size=400), min_size=1, max_size=4))
def test_no_visible_character_of_a_new_row_is_lost(fields):
    [part] = parts_of(row("t 1", None, fields, ChangeAction.CREATE))
    if isinstance(part, FieldTable):
        shown = "".join(name + cell.after for name, cell in part.objects[0].fields.items())
    else:
        shown = "".join(line.text for line in part.lines)
    assert shown.count("b") == "".join([*fields, *fields.values()]).count("b")
