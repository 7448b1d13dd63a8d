"""The lock files pin every package by hash and name no package index."""

import json
from typing import Final

import pytest

from tests.repo.tree import text

LOCKS: Final = ("requirements.lock", "requirements-dev.lock")
NODE_LOCKS: Final = ("tests/testbeds/github/package-lock.json", "tests/testbeds/agents/package-lock.json")


@pytest.mark.behaviour("threat.48")
@pytest.mark.parametrize("path", LOCKS)
def test_lock_file_pins_by_hash_and_contains_no_urls(path: str) -> None:
    pins = [line for line in text(path).splitlines() if not line.startswith((" ", "#"))]
    assert "://" not in text(path)
    assert [line for line in pins if "==" not in line or not line.endswith("\\")] == []


@pytest.mark.parametrize("path", NODE_LOCKS)
def test_node_lock_file_pins_by_hash_and_contains_no_urls(path: str) -> None:
    assert "://" not in text(path)
    pins = {name: pin for name, pin in json.loads(text(path))["packages"].items() if name}
    assert [
        name for name, pin in pins.items() if not pin["integrity"].startswith("sha512-") or "version" not in pin
    ] == []
