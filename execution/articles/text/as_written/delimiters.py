"""Decide whether a run of asterisks, underscores or tildes can start or end emphasis."""

# ruff: noqa: RUF001 - the patterns contain CJK punctuation

import re
from collections.abc import Callable
from typing import Final

from markdown_it.rules_inline import StateInline

from execution.articles.text.as_written.scripts import is_cjk

InlineRule = Callable[[StateInline, bool], bool]

_CONTEXT_CHARS: Final = 16
_NUMBER_END: Final = re.compile(r"\d(?:[a-zA-Z]{0,3}|[%)）])\Z")
"""A number, with its unit if it has one."""
_NUMBER_START: Final = re.compile(r"[(（]?\d")
_EXTENSION: Final = re.compile(r"\.(?:\*|[a-z0-9]++(?!\*(?!\.))|[A-Z0-9]++(?![ *a-z]))")
_ENCLOSING: Final = frozenset({"()", "（）", "[]", '""', "''", "“”", "‘’", "「」"})


def with_literal_delimiters(rule: InlineRule) -> InlineRule:
    """Wrap the parser's rule for emphasis or strikethrough."""

    def tokenize(state: StateInline, silent: bool) -> bool:
        start = state.pos
        known = len(state.delimiters)
        if not rule(state, silent):
            return False
        run = state.src[start : state.pos]
        before = state.src[max(0, start - _CONTEXT_CHARS) : start]
        after = state.src[state.pos : state.pos + _CONTEXT_CHARS]
        if run[0] == "_":
            return True
        # CommonMark wants a space outside a delimiter that touches punctuation, but CJK text has no spaces.
        is_unspaced = is_cjk(before[-1:]) or is_cjk(after[:1])
        is_text = _is_text(before, run, after)
        can_open = not is_text and not _only_closes(before, run, after)
        for delimiter in state.delimiters[known:]:
            delimiter.open = can_open and (bool(after[:1].strip()) if is_unspaced else delimiter.open)
            delimiter.close = not is_text and (bool(before[-1:].strip()) if is_unspaced else delimiter.close)
        return True

    return tokenize


def _is_text(before: str, run: str, after: str) -> bool:
    """Whether this is a product (`30*40`), masked digits (`138****`) or a lone asterisk (`COUNT(*)`)."""
    if len(run) > 3:
        return before[-1:].isdecimal() or after[:1].isdecimal()
    if run == "*" and before[-1:] + after[:1] in _ENCLOSING:
        return True
    return len(run) != 2 and _is_between_numbers(before, after)


def _only_closes(before: str, run: str, after: str) -> bool:
    """A power (`2**8`), a range (`3~~5`) and a pattern (`*.jpg`) start nothing, but emphasis can end before them."""
    return _is_between_numbers(before, after) or (run == "*" and _EXTENSION.match(after) is not None)


def _is_between_numbers(before: str, after: str) -> bool:
    return bool(_NUMBER_START.match(after) and _NUMBER_END.search(before))
