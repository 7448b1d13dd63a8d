"""Separate a site generator's metadata header from the article. The values are never interpreted or published.

The markdown-it plugin is not used: it knows only YAML, and it discards any prose between two leading horizontal rules.
"""

import re
from typing import Final

_START: Final = r"\s*+(?:<!--(?>.*?-->)\s*+)?"
_YAML: Final = re.compile(_START + r"-{3,}+(?:yaml|toml)?[ \t]*+\n(.*?)^(?:-{3,}+|\.\.\.)[ \t]*+$", re.S | re.M)
_TOML: Final = re.compile(_START + r"\+\+\+[ \t]*+\n(.*?)^\+\+\+[ \t]*+$", re.S | re.M)
_JSON: Final = re.compile(r'\s*+\{[ \t]*+\n(\s*+".*?)^\}[ \t]*+$', re.S | re.M)
_KEY: Final = r"""["']?([\w$][\w. -]{0,60}?)["']?[ \t]*+[:=](?!//)"""
_KEYS: Final = re.compile(rf"^[ \t]*+{_KEY}", re.M)
_STARTS_WITH_KEY: Final = re.compile(rf"(?:\s++|#.*+)*{_KEY}")
_PARAGRAPH: Final = re.compile(rf"\n\n(?!{_KEY})[^\s#\[\]{{}}\"'-]")
_HEADER: Final = re.compile(rf"\s*+(?:(?:---|\+\+\+)\n)?((?:(?:{_KEY}|[ \t]++\S|- ).*+\n)+)(?:-{{3,}}+\n)?")
"""Without both delimiters, as Pelican, Hexo and MultiMarkdown allow."""
_USUAL_KEYS: Final = frozenset({"categories", "category", "date", "draft", "layout", "slug", "tags"})


def split_front_matter(text: str) -> tuple[tuple[str, ...], str]:
    """Return the keys of the front matter and the text after it. Line endings must be LF."""
    if found := _TOML.match(text):
        return _header_keys(found[1]) or ("+++",), text[found.end() :]
    if (found := _YAML.match(text)) and _is_yaml(found[1]):
        return _header_keys(found[1]), text[found.end() :]
    if found := _JSON.match(text) or _HEADER.match(text):
        names = {key.lower() for key in _header_keys(found[1])}
        if "title" in names and (names & _USUAL_KEYS or "---\n" in found[0] or "+++\n" in found[0]):
            return _header_keys(found[1]), text[found.end() :]
    return (), text


def _is_yaml(header: str) -> bool:
    return not header.strip() or bool(_STARTS_WITH_KEY.match(header) and not _PARAGRAPH.search(header))


def _header_keys(header: str) -> tuple[str, ...]:
    return tuple(_KEYS.findall(header))
