"""Finds the values that follow the names of secrets in configuration files, commands, logs and source code.

The text is scanned and not parsed, because it can be a part of a document. The scan moves past each value that it
reads, which keeps the time linear.
"""

import re
from collections.abc import Iterator
from typing import Final

from execution.secrets.key_files import Span
from execution.secrets.names import SECRET_KEYWORD, Naming, naming_of
from execution.secrets.randomness import is_generated_key, is_random
from execution.secrets.values import is_secret_value

_LOOK_BACK_CHARS: Final = 96
_NAME_PART: Final = re.compile(r"[\w.-]*+", re.ASCII)
_QUOTE: Final = r"""(?:\\{0,8}+["'])"""
_SEPARATOR: Final = re.compile(
    rf"(?P<php>{_QUOTE};s:\d{{1,9}}:(?={_QUOTE}))"
    r"|(?P<block>: [|>][-+]?\r?\n)"
    r'|(?P<erlang>, ?<<(?="))'
    r"""|(?P<element>>|(?:</(?:name|key)|["'])>\s{0,64}+<(?:value|string)>)"""
    rf"|(?P<pair>{_QUOTE}?,?(?:\\n|[\s+-]){{1,64}}{_QUOTE}?value{_QUOTE}?(?:: {{0,8}}+|=)"
    rf"|{_QUOTE},{_QUOTE}value{_QUOTE}:)"
    rf"|(?P<assigned>{_QUOTE}?\]?[ \t]{{0,32}}+(?:=>|:=|=(?!=)|:(?!:|//))[ \t]{{0,32}}+)"
    rf"|(?P<argument>{_QUOTE}, ?[bu]?(?={_QUOTE})|{_QUOTE}?\n {{0,64}}+- )"
    r"|(?P<space>[ \t]{1,64}+)",
    re.IGNORECASE,
)
_QUOTED: Final = r"""(?P<quote>\\{0,8}+["'])(?P<quoted>[^\n]*?)(?:(?<!\\)(?P=quote)|(?=\n)|\Z)"""
_WORD: Final = re.compile(_QUOTED + r"""|(?P<plain>(?![{\[])(?:(?![&;,] ?[\w ]{1,32}=|\\n|`(?:\W|$))[^\s"'])+)""")
_TOKEN: Final = re.compile(_QUOTED + r"|(?P<plain>(?:[\w-]{1,32}+:)?[\w+/.~%!#$^*-]++=*+)", re.ASCII)
_REST_OF_LINE: Final = re.compile(_QUOTED + r"|(?P<plain>(?![{\[])(?:(?![ ;&,]\w{1,32}=| #)[^\r\n])+)")
_BLOCK: Final = re.compile(r"(?P<indent> ++)(?P<plain>.*+(?:\n(?P=indent).*+)*)")
_DIFF_LINE: Final = re.compile(r"[ +-](?P<indent> ++)(?P<plain>[^\r\n]*+)\r?\n?")
_ELEMENT_TEXT: Final = re.compile(r"(?P<plain>[^<>\n]++)</")
_LINE_START: Final = re.compile(r"(?:\A|\n)[ \t]*+(?:[-+] *+|export |ENV |:)?\Z")
_LINE_END: Final = re.compile(r"[ \t;]{0,16}+(?:[\r\n#]|\Z)")
_SETTER: Final = re.compile(r"""(?:define|put|set|add)\w{0,16}\( ?["']\Z""", re.IGNORECASE)
_PAIR_START: Final = re.compile(r"""(?:\A|[\[(\n]|[)\]],)\s*+[(\[][bu]?["']\Z""")
_PAIR_END: Final = re.compile(r"""(["'])(?P<value>(?:(?!\1)[^\n]){1,4096})\1[)\]]""")
_COMMAND: Final = re.compile(r"[^\n]{0,256}? -")
_LIST: Final = re.compile(r"\[[^\[\]]{1,4096}+|(?:\n {1,64}+\w{1,64}+:)?(?:\n {0,64}+- [^\s:]{1,512}+(?=\n|\Z))+")
_ITEM: Final = re.compile(r"""[\s"'\[,]([\w+/.=-]{16,}+)""", re.ASCII)
_PROSE: Final = re.compile(r"[A-Za-z] [A-Za-z]+: [a-z]+:? [a-z]")
"""An error such as "failed to get token: connection refused"."""
_LONG_VALUE: Final = re.compile(r"""[:=] {0,8}+["']?(?P<value>[\w+/-]{20,}+=*+)(?![\w.@:])""", re.ASCII)


def assigned_spans(text: str, lower: str, *, is_data: bool) -> Iterator[Span]:
    """Yield the spans of the values that are secrets under their names. `lower` is the text in lower case."""
    position = 0
    while keyword := SECRET_KEYWORD.search(lower, position):
        start = _name_start(text, keyword.start())
        position = _part_end(text, keyword.start())
        separator = _SEPARATOR.match(text, position)
        if separator is None:
            continue
        name = text[start:position]
        if naming_of(name) in (Naming.NEUTRAL, Naming.HARMLESS):
            continue
        before = text[max(0, start - _LOOK_BACK_CHARS) : start]
        if separator.lastgroup == "assigned" and (items := _LIST.match(text, separator.end())):
            yield from _random_items(name, items, is_data=is_data)
        if separator.lastgroup == "block" and (lines := _block_in_diff(name, before, separator)):
            yield from (each.span("plain") for each in lines if is_secret_value(name, each["plain"], is_data=is_data))
            position = lines[-1].end()
            continue
        value = _value_after(name, before, separator, is_data=is_data)
        if value is None or before.endswith("checksum/"):
            continue
        if span := _secret_span(name, before, separator, value, is_data=is_data):
            yield span
        if span or value.re is not _TOKEN:  # a single token can itself be a name, as in key="Password" value="…"
            position = value.end()
    if is_data:
        yield from _generated_keys(text)


def _block_in_diff(name: str, before: str, separator: re.Match[str]) -> list[re.Match[str]]:
    """Return the lines of a YAML block if a diff adds or removes one of them. Each line starts with its mark."""
    column = len(before.rpartition("\n")[2]) + name.startswith("-")
    lines = []
    position = separator.end()
    while column and (line := _DIFF_LINE.match(separator.string, position)) and len(line["indent"]) >= column:
        lines.append(line)
        position = line.end()
    return lines if any(line[0][0] != " " for line in lines) else []


def _random_items(name: str, items: re.Match[str], *, is_data: bool) -> Iterator[Span]:
    for item in _ITEM.finditer(items.string, *items.span()):
        if is_random(item[1]) and is_secret_value(name, item[1], is_data=is_data):
            yield item.span(1)


def _part_end(text: str, position: int) -> int:
    part = _NAME_PART.match(text, position)
    return part.end() if part else position


def _name_start(text: str, position: int) -> int:
    return position - _part_end(text[max(0, position - _LOOK_BACK_CHARS) : position][::-1], 0)


def _value_after(name: str, before: str, separator: re.Match[str], *, is_data: bool) -> re.Match[str] | None:
    text, start, form = separator.string, separator.end(), separator.lastgroup
    if form == "block":
        return _BLOCK.match(text, start)
    if form == "element":
        return _ELEMENT_TEXT.match(text, start)
    if form == "argument" and not (name.startswith("--") or _SETTER.search(before) or _is_pair(before, separator)):
        return None
    if form == "php" and before.endswith(f'"type";s:{len(name)}:"'):  # PHP writes keys and values alike
        return None
    if form in ("argument", "space") and text.startswith(("-", '"-', "'-"), start):
        return None
    if naming_of(name) is Naming.SUSPECT or (
        form == "space" and not _takes_word(name, before, text[start : start + 1])
    ):
        return _TOKEN.match(text, start)
    is_whole_line = is_data and form == "assigned" and _LINE_START.search(before)
    is_command = name.isupper() and separator[0] == "=" and _COMMAND.match(text, start)
    return (_REST_OF_LINE if is_whole_line and not is_command else _WORD).match(text, start)


def _is_pair(before: str, separator: re.Match[str]) -> bool:
    """Whether a name and a value form one pair, as in `[('password', '…')]`, and not a choice with its label."""
    end = _PAIR_END.match(separator.string, separator.end())
    if not (end and _PAIR_START.search(before)):
        return False
    return not (end["value"].replace(" ", "").isalpha() and SECRET_KEYWORD.search(end["value"].lower()))


def _takes_word(name: str, before: str, first: str) -> bool:
    """Whether a name and a space can start a value: after a flag, as a directive of a file, or in SQL."""
    is_sql = first == "'" and name.lower().endswith("password")
    return name.startswith("--") or is_sql or name in ("requirepass", "masterauth") or bool(_LINE_START.search(before))


def _secret_span(
    name: str, before: str, separator: re.Match[str], value: re.Match[str], *, is_data: bool
) -> Span | None:
    text = value.string
    is_quoted = value["plain"] is None
    start, end = value.span("quoted" if is_quoted else "plain")
    if not is_quoted:
        end = start + len(text[start:end].rstrip().rstrip(";" if separator.lastgroup == "space" else ""))
    found = text[start:end]
    if separator.lastgroup == "space" and not _is_directive(name, before, value, is_data=is_data):
        ends_line = is_data and name.lower().endswith("password") and _LINE_END.match(text, end)
        is_chosen = ends_line and len(found) >= 8 and re.search(r"[A-Za-z]\d", found)
        return (
            (start, end)
            if is_chosen or (is_generated_key(found, 16) and naming_of(name) is not Naming.SUSPECT)
            else None
        )
    if separator.lastgroup == "assigned" and not is_quoted and not is_random(found, 12):
        is_error = _PROSE.match(text, max(separator.start() - len(name) - 2, 0)) and "pass" not in name.lower()
        is_sentence = not is_data and found.isalpha() and not _LINE_END.match(text, end)
        is_code = not is_data and separator[0].startswith(" ") and not re.search(r"\d", found) and found[:1].islower()
        if is_error or is_sentence or (is_code and "-" not in found):
            return None
    is_literal = is_quoted or separator.lastgroup == "element" or (name.isupper() and separator[0] == "=")
    return (start, end) if is_secret_value(name, found, is_data=is_data, is_quoted=is_literal) else None


def _is_directive(name: str, before: str, value: re.Match[str], *, is_data: bool) -> bool:
    """A sentence can start with such a word too, so a directive has one value and then ends its line."""
    if name.startswith("--") or name in ("requirepass", "masterauth"):
        return True
    if value[0].startswith("'") and name.lower().endswith("password"):
        return True
    if not (_LINE_START.search(before) and _LINE_END.match(value.string, value.end())):
        return False
    is_phrase = name.isalpha() and re.fullmatch(r"[A-Z]?[a-z]+[.!:]?", value[0])
    return not is_phrase or (is_data and naming_of(name) is Naming.PASSWORD and before[-1:] in (" ", "\t"))


def _generated_keys(text: str) -> Iterator[Span]:
    """In a configuration, a long random value is a secret unless its name says that it is an identifier."""
    for found in _LONG_VALUE.finditer(text):
        head = text[max(0, found.start() - _LOOK_BACK_CHARS) : found.start()].rstrip("\\\"' ")
        name = head[_name_start(head, len(head)) :]
        is_named = name[-1:].isalpha() and name.lower() != "value"
        if is_named and naming_of(name) is Naming.NEUTRAL and is_generated_key(found["value"]):
            yield found.span("value")
