"""`fast_init` and `fast_replace` behave like the constructor and `replace` of a frozen dataclass."""

from dataclasses import FrozenInstanceError, dataclass, field, replace

import pytest

from execution.core.frozen import fast_init, fast_replace


@fast_init
@dataclass(frozen=True, kw_only=True)
class Row:
    name: str
    count: int = 1
    tags: list = field(default_factory=list)


def test_fast_init_applies_field_defaults_and_factories():
    assert vars(Row(name="a")) == {"name": "a", "count": 1, "tags": []}
    assert Row(name="a").tags is not Row(name="a").tags
    assert Row(name="a", tags=["b"]).tags == ["b"]


def test_a_copy_is_frozen_and_leaves_the_original_unchanged():
    row = Row(name="a")
    copy = fast_replace(row, {"count": 2})
    assert (copy, row.count) == (replace(row, count=2), 1)
    with pytest.raises(FrozenInstanceError):
        copy.count = 3


@pytest.mark.parametrize(
    "build", [Row, lambda: Row(name="a", other=1), lambda: fast_replace(Row(name="a"), {"other": 1})]
)
def test_missing_and_unknown_fields_are_rejected(build):
    with pytest.raises(TypeError):
        build()


def test_fast_init_rejects_a_class_whose_validation_it_would_skip():
    class Validated(Row):
        def __post_init__(self):
            raise ValueError

    with pytest.raises(TypeError):
        fast_init(Validated)
