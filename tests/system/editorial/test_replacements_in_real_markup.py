"""Replacements in the markup of WordPress's own theme, judged by WordPress's block parser and Python's HTML parser."""

import json
import random
import re
import subprocess
from html import escape
from html.parser import HTMLParser

import pytest

from execution.articles.text.replacements import TextReplacement, apply_replacements

pytestmark = pytest.mark.services
PATTERNS = """
$_SERVER['HTTP_HOST'] = '127.0.0.1'; require $argv[1] . '/wp-load.php';
echo json_encode(array_column(WP_Block_Patterns_Registry::get_instance()->get_all_registered(), 'content'));
"""
PARSE = """
require $argv[1] . '/wp-includes/class-wp-block-parser.php';
echo json_encode(array_map(fn($html) => (new WP_Block_Parser())->parse($html), json_decode(file_get_contents('php://stdin'))));
"""
NEW = ("Zwetschge", 'the "Big" one', "Q&A", "a -- b", "C:\\new", "5 > 4", "l'été")
TEXT_ATTRIBUTES = ("alt", "title", "aria-label", "placeholder")


def php(wordpress, code, given=None):
    command = ["php8.2", "-r", code, str(wordpress.directory / "site")]
    return json.loads(
        subprocess.run(command, input=json.dumps(given), capture_output=True, text=True, check=True).stdout
    )


class Page(HTMLParser):
    def __init__(self, html):
        super().__init__()
        self.texts, self.markup = [], []
        self.feed(html)
        self.close()

    def handle_starttag(self, tag, attrs):
        self.markup.append((tag, [each for each in attrs if each[0] not in TEXT_ATTRIBUTES]))
        self.texts += [value or "" for name, value in attrs if name in TEXT_ATTRIBUTES]

    def handle_endtag(self, tag):
        self.markup.append(tag)

    def handle_data(self, data):
        self.texts.append(data)


def settings(value, path=""):
    """Yield the names, nesting and settings of parsed blocks."""
    if not isinstance(value, dict | list):
        yield path, value
        return
    for key, each in value.items() if isinstance(value, dict) else enumerate(value):
        if key not in ("innerHTML", "innerContent"):
            yield from settings(each, f"{path}/{key}")


def test_a_replacement_changes_the_text_as_asked_and_nothing_else(wordpress):
    chance, edits = random.Random(1), []
    for html in php(wordpress, PATTERNS):
        text = " ".join(Page(html).texts)
        words = sorted(
            set(re.findall(r"(?<!\S)\w+(?= )", text))
            - set(re.findall(r"\w+", " ".join(re.findall(r"\S+[@.]\w\S+", text))))
        )
        in_markup = [word for word in words if html.count(word) > text.count(word)]
        for old in (*chance.sample(words, min(2, len(words))), *chance.sample(in_markup, min(3, len(in_markup)))):
            new = chance.choice(NEW)
            edits.append(
                (html, old, new, apply_replacements(html, [TextReplacement(old, escape(new, False), True)]).html)
            )
    assert len(edits) > 200
    parsed = php(wordpress, PARSE, [html for before, _, _, after in edits for html in (before, after)])
    for (before, old, new, after), blocks, new_blocks in zip(edits, parsed[::2], parsed[1::2], strict=True):

        def replaced(text, old=old, new=new):
            return re.sub(rf"(?<!\w)(?<!\d[.,]){old}(?!\w)(?!(?<=\d)[.,]\d)", lambda _: new, text)

        assert Page(after).markup == Page(before).markup, old
        assert Page(after).texts == [replaced(text) for text in Page(before).texts], old
        for (path, value), (new_path, new_value) in zip(settings(blocks), settings(new_blocks), strict=True):
            assert path == new_path, old
            if value != new_value:
                assert re.search(r"/(label|alt|placeholder|content|prefix|\w+Text|ariaLabel|\w+Alt)$", path), (
                    path,
                    old,
                )
                assert new_value in (replaced(value), replaced(value, new=escape(new, False))), (path, old)
