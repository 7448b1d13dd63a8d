"""An assignment keeps another command's change if it makes the same edits before and after that change."""

import pytest

from adapters.database.preview.inner_edits import inner_edits

KEEPING = {
    "doubles": ('{"a": 0}', '{"a": 0.2}', '{"a": 0.1}', '{"a": 0.30000000000000004}'),
    "a new nested counter": (None, '{"a": {"n": 5}}', '{"a": {"n": 1}}', '{"a": {"n": 6.0}}'),
    "an appended item": ('{"a": []}', '{"a": [1]}', '{"a": [1]}', '{"a": [1, 1]}'),
    "an appended text": ('{"a": "x"}', '{"a": "xz"}', '{"a": "xy"}', '{"a": "xyz"}'),
    "another element": ("[1, 2]", "[1, 9]", "[5, 2]", "[5, 9]"),
    "an appended element": ("{}", "{b}", "{a}", "{a,b}"),
    "a removed element": ("{a,b}", "{a}", "{a,b,c}", "{a,c}"),
    "a note": (None, "late", "paid", "paid, late"),
    "a date": ("2027-01-01", "2027-01-31", "2027-01-31", "2027-03-02"),
    "an interval": ("1 day", "2 days", "3 days", "4 days"),
    "a product": ("10", "20", "15", "30"),
}
REPLACING = {
    "the same total": ('{"a": 10}', '{"a": 15}', '{"a": 15, "b": 1}', '{"a": 15, "b": 1}'),
    "the old value": ('{"a": 10}', '{"a": 10}', '{"a": 15, "b": 1}', '{"a": 10, "b": 1}'),
    "a whole object": ('{"a": {}}', '{"a": {"x": 1}}', '{"a": {"y": 1}}', '{"a": {"x": 1}}'),
    "a whole list": ('{"a": [1]}', '{"a": [1, 3]}', '{"a": [1, 2]}', '{"a": [1, 3]}'),
    "a removed member": ('{"a": 1}', "{}", '{"a": 2, "b": 1}', '{"b": 1}'),
    "an element": ('[{"n": 1}, 2]', '[{"n": 7}, 2]', '[{"n": 5}, 3]', '[{"n": 7}, 3]'),
    "a switch": ('{"a": 1}', '{"a": 1}', '{"a": true}', '{"a": 1}'),
    "hstore": ('"a"=>"1"', '"a"=>"7"', '"a"=>"5", "b"=>"1"', '"a"=>"7", "b"=>"1"'),
    "a longer number in a text": ("b=1;a=1", "b=1;a=170", "b=2;a=17", "b=2;a=170"),
    "a setting in a text": ("a=x;b=1", "a=z;b=1", "a=y;b=2", "a=z;b=2"),
}


@pytest.mark.parametrize("name", [*KEEPING, *REPLACING])
def test_the_edits_differ_if_the_other_change_would_be_lost(name):
    values = (KEEPING | REPLACING)[name]
    first = inner_edits(*values[:2], may_start_empty=True)
    second = inner_edits(*values[2:], may_start_empty=True)
    assert (ascii(first) == ascii(second)) is (name in KEEPING)
