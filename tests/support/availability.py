"""Ends a test whose server or program is not installed."""

import os

import pytest


def unavailable(reason: str) -> None:
    """Skip with the reason on a developer's machine; on CI nothing is skipped."""
    if os.environ.get("CI", "").lower() in {"1", "true"}:
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)
