"""The lists in `tests/suites.py` name tests that exist, so that a rename cannot silently drop a run."""

from tests import suites
from tests.repo.tree import ROOT, text


def exists(entry):
    path, _, name = entry.partition("::")
    return (ROOT / path).exists() and (not name or f"def {name}" in text(path))


def test_every_entry_matches_a_test():
    entries = [entry for name, listed in vars(suites).items() if name.isupper() for entry in listed]
    assert entries
    assert [entry for entry in entries if not exists(entry)] == []
