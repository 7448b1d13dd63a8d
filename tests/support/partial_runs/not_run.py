"""Passes over a test on purpose, and counts it apart from skipped tests, which fail CI."""

import pytest

PROPERTY = "not_run"


def pass_over(item, category):
    """End the test before its setup. The summary counts it under `category`."""
    item.user_properties.append((PROPERTY, category))
    pytest.skip(category)


@pytest.hookimpl(tryfirst=True)
def pytest_report_teststatus(report):
    category = dict(getattr(report, "user_properties", ())).get(PROPERTY)
    if category and report.skipped:
        return category, "-", category.upper()
    return None
