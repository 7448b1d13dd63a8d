"""Lists of places stand for exactly the resources that they replace."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capabilities.errors import CredentialError
from capabilities.place_lists import LISTS_TYPE, expand_place_lists, with_place_lists

RESOURCES = [f"{kind}/{place}{rest}" for kind in "xy" for place in "abcd" for rest in ("", "/*", "/tea")]


@given(st.lists(st.sets(st.sampled_from(RESOURCES)), max_size=3))
def test_each_detail_gets_its_own_resources_back(resources):
    expanded = expand_place_lists(with_place_lists([{"resources": sorted(each)} for each in resources]))
    assert [sorted(each["resources"]) for each in expanded] == [sorted(each) for each in resources]


@pytest.mark.parametrize("lists", ["a b", [1], [""], ["a *"], ["a b/c"], ["#0"], ["a " * 2_000 + "a"]], ids=range(7))
def test_malformed_and_oversized_lists_are_refused(lists):
    with pytest.raises(CredentialError):
        expand_place_lists([{"resources": ["site/#0/*"]}, {"type": LISTS_TYPE, "lists": lists}])
