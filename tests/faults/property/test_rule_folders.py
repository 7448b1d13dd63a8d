"""A folder rule never matches a path outside its folder, however the receiving system resolves that path."""

import ntpath
import posixpath
import unicodedata
from urllib.parse import unquote, urlsplit

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from execution.policy.approval_rules import RuleTerms
from execution.policy.rule_folders import enclosing_folders, is_under

FOLDER, SITE = "/srv/notes", "https://shop.example/docs"
PIECES = [
    *(
        "/",
        "/",
        "/",
        "a",
        "b.md",
        "notes",
        "-old",
        "srv",
        ".",
        "..",
        "../",
        "/..",
        ".git",
        "\\",
        " ",
        "'",
        "~",
        "\0",
        "\n",
    ),
    *("%2e", "%2E%2e", "%2f", "%5c", "%252e", "\uff0e", "\u2025", "\uff0f", "\u2100", "\u00a0", "\u200b"),
    *("?", "#", ";", "@", ":80", ".evil.example"),
]
TAILS = st.lists(st.sampled_from(PIECES), max_size=6).map("".join)
PATHS = st.builds(
    str.__add__, st.sampled_from([f"{FOLDER}/", f"{FOLDER}/a/", FOLDER, "/srv/", "srv/notes/", ""]), TAILS
)
URLS = st.builds(
    str.__add__, st.sampled_from([f"{SITE}/", SITE, "https://shop.example", "http://shop.example/docs/"]), TAILS
)
READINGS = (
    lambda path: path,
    lambda path: unquote(unquote(path)),
    lambda path: unicodedata.normalize("NFKC", path),
    lambda path: path.strip().strip("'\""),
    lambda path: path.partition("\0")[0],
    lambda path: ntpath.normpath(path).replace("\\", "/"),
)


def stays_inside(path, folder=FOLDER):
    resolved = [posixpath.normpath(read(path)) for read in READINGS]
    return all(each.startswith(f"{folder}/") and "/." not in each for each in resolved)


def terms(**own):
    names = ("installation", "tenant", "amount", "each", "total", "count", "reason")
    fixed = {"name": "r", "definition": 1, "places": {}, "agents": [], "where": {}, "period_s": 1, "until_ms": 1}
    return RuleTerms(**dict.fromkeys(names), **fixed, **own)


@settings(max_examples=500)
@given(PATHS)
def test_a_matching_path_is_inside_the_folder(path):
    assert not is_under(path, FOLDER) or stays_inside(path)
    assert all(is_under(path, folder) for folder in enclosing_folders(path))


@settings(max_examples=500)
@given(URLS)
def test_a_matching_url_has_the_same_origin_and_is_inside_the_path(url):
    if is_under(url, SITE):
        parts = urlsplit(url)
        assert (parts.scheme, parts.netloc, parts.query, parts.fragment) == ("https", "shop.example", "", "")
        assert parts.path in ("/docs", "/docs/") or stays_inside(parts.path, "/docs")


@settings(max_examples=300)
@given(PATHS, PATHS | st.lists(PATHS, max_size=2) | st.none(), st.sampled_from([{}, {}, {"backup": "/etc/a"}]))
def test_a_move_matches_only_if_both_ends_are_inside(source, destination, extra):
    rule = terms(under={"source": [FOLDER], "destination": [FOLDER]}, free=[])
    arguments = {"source": source, "destination": destination, **extra}
    if rule.argument_mismatch({"tool": "move", "arguments": {"arguments": arguments}}) is None:
        ends = destination if isinstance(destination, list) else [destination]
        assert (all(map(stays_inside, [source, *ends])), bool(ends), extra) == (True, True, {})


@pytest.mark.parametrize(
    ("value", "folders"),
    [
        ("/srv/notes/2026/Café menu (50%).md", ["/srv/notes/2026", FOLDER, "/srv"]),
        (["/srv/notes/a/1", "/srv/notes/b/2"], [FOLDER, "/srv"]),
        ("/home/ann/.config/app/a.ini", ["/home/ann/.config/app", "/home/ann/.config"]),
        (f"{SITE}/", [SITE, "https://shop.example"]),
        ("http://[::1]:8080", ["http://[::1]:8080"]),
        ("/a.md", []),
        (7, []),
    ],
)
def test_ordinary_values_are_inside_their_folders(value, folders):
    assert enclosing_folders(value) == folders
