"""Show a line such as `[Note]: Estimated`, which CommonMark takes for a link definition and drops.

It stays a definition if its target is a URL, or if a link uses it and the target could be a path.
"""

import re
from typing import Any, Final
from urllib.parse import unquote

from markdown_it import rules_block
from markdown_it.rules_block import StateBlock
from markdown_it.rules_core import StateCore
from markdown_it.token import Token

from execution.articles.text.as_written.scripts import is_cjk

DEFINITION: Final = "doubtful_definition"
"""The type of a token that holds the source of a definition without a URL."""
_URL: Final = re.compile(
    r"[a-zA-Z][a-zA-Z0-9+.-]*+://|(?:artifact|data|mailto|media|tel):|\.{0,2}/|[#?]|[\W_]*+\Z"
    r"|(?a:[\w@{}/%+.-]*\.[a-zA-Z]{2,}+(?:[/?#}]|\Z))|(?a:[\w@.-]++)/.*\.[a-zA-Z]{2,4}\Z"
)
_SENTENCE: Final = re.compile(r"[\u3001\u3002\uff01\uff0c\uff1b]")
_COMMENT_LABELS: Final = frozenset({"//", "COMMENT"})


class _References(dict[str, Any]):
    """The parser's definitions by label, which remembers the labels that links have asked for."""

    def __init__(self) -> None:
        super().__init__()
        self.used: set[str] = set()

    def get(self, label: str, default: Any = None) -> Any:
        self.used.add(label)
        return super().get(label, default)

    def __getitem__(self, label: str) -> Any:
        self.used.add(label)
        return super().__getitem__(label)


def parse_definition(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    """Replace the parser's rule, and leave a token for each definition that may be prose."""
    references = state.env.get("references")
    if references is None:
        references = state.env["references"] = _References()
    duplicates = state.env.setdefault("duplicate_refs", [])
    known = len(references)
    is_definition = rules_block.reference(state, start, end, silent)
    if silent or not is_definition:
        return is_definition
    is_first = len(references) > known
    label, found = next(reversed(references.items())) if is_first else (duplicates[-1]["label"], duplicates[-1])
    target = unquote(found["href"])
    is_prose = _SENTENCE.search(target) is not None
    if label in _COMMENT_LABELS or (_URL.match(target) and not is_prose):
        return True
    token = state.push(DEFINITION, "", 0)
    token.content = state.getLines(start, state.line, state.blkIndent, False).strip()
    token.map = [start, state.line]
    if is_first and (is_prose or (is_cjk(target[0]) and "." not in target)):
        del references[label]  # "[1]" in the text cites this line, and must not become a link
    elif is_first:
        token.meta["label"] = label
    return True


def show_unused_definitions(state: StateCore) -> None:
    """Turn those tokens into paragraphs. This runs after links are parsed, which says what is used."""
    doubtful = [token for token in state.tokens if token.type == DEFINITION]
    if not doubtful:
        return
    references = state.env["references"]
    used = set(references.used)
    for token in doubtful:
        if token.meta.get("label") not in used:
            references.pop(token.meta.get("label"), None)
    tokens: list[Token] = []
    for token in state.tokens:
        if token.type != DEFINITION:
            tokens.append(token)
        elif token.meta.get("label") not in used:
            tokens += _paragraph(state, token)
    state.tokens[:] = tokens


def _paragraph(state: StateCore, definition: Token) -> tuple[Token, ...]:
    children: list[Token] = []
    state.md.inline.parse(definition.content, state.md, state.env, children)
    level = definition.level
    return (
        Token("paragraph_open", "p", 1, level=level, block=True),
        Token("inline", "", 0, level=level + 1, content=definition.content, children=children),
        Token("paragraph_close", "p", -1, level=level, block=True),
    )
