"""Regular expressions must work on every supported Python."""

import importlib
import re
from re import _parser

import pytest

from tests.repo.tree import ROOT

POSSESSIVE_GROUP = re.compile(r"\)(?:[*+?]|\{[^)]*\})\+")
SAFE_BODIES = {"ATOMIC_GROUP", "ANY", "IN", "LITERAL", "NOT_LITERAL"}


def has_unsafe_repeat(node):
    if not isinstance(node, _parser.SubPattern | list | tuple):
        return False
    if isinstance(node, tuple) and node[:1] == (_parser.POSSESSIVE_REPEAT,) and node[0] is _parser.POSSESSIVE_REPEAT:
        body = node[1][2]
        if len(body) != 1 or str(body[0][0]) not in SAFE_BODIES:
            return True
    return any(map(has_unsafe_repeat, node))


@pytest.mark.parametrize(("pattern", "unsafe"), [("x(y|(?:ab?c)*+)", True), ("x(y|(?>ab?c)*+)[ab]++", False)])
def test_a_possessive_repeat_of_a_plain_group_is_recognized(pattern, unsafe):
    assert has_unsafe_repeat(_parser.parse(pattern)) is unsafe


def test_possessive_quantifiers_repeat_only_atomic_groups():
    """Before Python 3.11.5, `(?:ab?c)*+` keeps the text of a repetition that failed halfway. `(?>ab?c)*+` does not."""
    packages = ("adapters", "capabilities", "execution", "remit", "server")
    files = [file for name in packages for file in (ROOT / name).rglob("*.py")]
    names = [
        ".".join(f.relative_to(ROOT).with_suffix("").parts) for f in files if POSSESSIVE_GROUP.search(f.read_text())
    ]
    patterns = [
        value
        for name in names
        for value in vars(importlib.import_module(name)).values()
        if isinstance(value, re.Pattern)
    ]
    assert patterns
    assert [each.pattern for each in patterns if has_unsafe_repeat(_parser.parse(each.pattern, each.flags))] == []
