"""A search by value matches whole words, and any part of a text that has no spaces."""

import pytest

from execution.core.calls.changes import Change, ChangeAction
from execution.views.history.changed_objects import ChangedObject, normalize


@pytest.mark.parametrize(
    ("value", "wanted", "is_found"),
    [
        ("customer 41", "customer 4", False),
        ("customer 41 and customer 4", "customer 4", True),
        ("Müller", "ller", False),
        ("Иванов", "Иван", False),
        ("unit_price", "price", False),
        ("明前西湖龙井礼盒", "西湖", True),
        ("明前西湖龙井礼盒", "湖西", False),
        ("新款iPhone手机", "iphone", True),
        ("订单1234号", "123", False),
        ("アイスコーヒー500ml", "コーヒー", True),
        ("ชาไทยเย็น", "ไทย", True),
    ],
)
def test_a_changed_value_is_found_by_its_words(value, wanted, is_found):
    row = ChangedObject(Change(kind="row", name="product 1", action=ChangeAction.CHANGE), diff=f"+name: {value}")
    assert row.contains(normalize(wanted)) is is_found
