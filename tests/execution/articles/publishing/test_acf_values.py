"""Values for the kinds of schema that ACF describes its fields with."""

import pytest

from adapters.wordpress.custom_fields import writable_value
from execution.articles.ports.post_fields import field_hash
from execution.articles.publishing.site.acf_values import acf_value, check_restorable
from execution.articles.publishing.site.field_lookup import FieldRefused

TEXT = {"type": ["string", "null"], "maxLength": 5}
NUMBER = {"type": ["number", "null"], "minimum": 1}
DATE = {"type": ["string", "null"], "description": "A `Ymd` formatted date string."}
TIME = {"type": ["string", "null"], "description": "A `H:i:s` formatted time string."}
MOMENT = {"type": ["string", "null"], "description": "A `Y-m-d H:i:s` formatted date string."}
CHOICE = {"type": ["string", "array", "int", "null"], "items": {"enum": ["a", "2", 2]}, "maxItems": 1}
GROUP = {"type": ["object", "null"], "properties": {"name": TEXT, "age": NUMBER}}
CURRENT = {"name": "Ann", "age": ""}


def test_values_are_converted_and_a_group_keeps_its_other_members():
    assert [acf_value("key", *each) for each in (("2027-05-03", DATE), ([2], CHOICE))] == ["20270503", ["2"]]
    assert [acf_value("key", each, TIME) for each in ("9:30", "21:30:05")] == ["09:30:00", "21:30:05"]
    assert acf_value("key", "2027-05-03T09:30", MOMENT) == "2027-05-03 09:30:00"
    assert acf_value("key", {"age": 4}, GROUP, {"name": "Ann", "age": 3}) == {"name": "Ann", "age": 4}
    assert acf_value("key", None, GROUP, CURRENT) == {"name": "", "age": None}


@pytest.mark.parametrize(
    ("value", "schema", "cause"),
    [
        ("too long", TEXT, "5 characters"),
        (0, NUMBER, "at least 1"),
        ("example.org", {"type": "string", "format": "uri"}, "URL"),
        ("May", DATE, "a date"),
        ("noon", TIME, "a time"),
        ("25:00", TIME, "a time"),
        ("2027-05-03", MOMENT, "date and time"),
        ("2027-05-03T09:30:00+02:00", MOMENT, "time zone"),
        (["a", "2"], CHOICE, "at most 1"),
        ({"nmae": "Bo"}, GROUP, "no member"),
        ({"age": 4}, GROUP, "cannot be emptied"),
        ("", TEXT | {"required": True}, "required"),
    ],
)
def test_a_value_that_does_not_fit_is_refused(value, schema, cause):
    with pytest.raises(FieldRefused, match=cause):
        acf_value("key", value, schema, CURRENT)


def test_radio_buttons_are_filled_only_if_an_undo_can_empty_them():
    check_restorable("key", "", {"enum": ["a", None]})
    check_restorable("key", "a", {"enum": ["a", "b"]})
    with pytest.raises(FieldRefused, match="Allow Null"):
        check_restorable("key", "", {"enum": ["a", "b"]})


def test_what_was_read_can_be_written_and_compares_equal():
    assert (writable_value(CURRENT, GROUP), writable_value(False, CHOICE)) == ({"name": "Ann", "age": None}, None)
    assert field_hash("acf.key", CURRENT) == field_hash("acf.key", writable_value(CURRENT, GROUP))
    assert field_hash("acf.key", 0) != field_hash("acf.key", "")
