"""Texts of sizes."""

import pytest

import remit


@pytest.mark.parametrize(
    ("size_bytes", "text"), [(0, "0 B"), (1000, "1000 B"), (10 * 2**20, "10 MiB"), (3 * 2**29, "1.5 GiB")]
)
def test_a_size_has_the_largest_unit_that_fits(size_bytes, text):
    assert remit.format_size(size_bytes) == text


def test_decimal_units_are_powers_of_a_thousand():
    assert remit.format_size(4 * 10**9, decimal=True) == "4 GB"
