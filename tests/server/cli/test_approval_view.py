"""The approval screen shows everything that the hash covers, and every change."""

import io
import json
import unicodedata
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from rich.console import Console

from execution.articles.publishing.content.content import render
from execution.articles.text.reading.html_text import readable_lines
from execution.core.command import Approval
from execution.core.states import ApprovalState
from server.cli.approvals.view import render_approval
from server.console.approvals.preview import build_preview_html
from server.operations.approvals.approvals import ApprovalScreen, LiveArticle
from tests.execution.core.rows import saga

LETTERS = st.text("abcdefgh", min_size=1, max_size=6)
SUBJECTS = st.dictionaries(
    LETTERS,
    st.recursive(
        st.none() | st.booleans() | st.integers() | LETTERS,
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(LETTERS, inner, max_size=3),
        max_leaves=12,
    ),
    max_size=6,
)
REAL: dict[str, Any] = {
    "title": "t",
    "excerpt": "e",
    "categories": ["c", "d"],
    "tags": ["f"],
    "sources": ["g"],
    "meta_description": "h",
    "structured_data": {"@type": "Article", "author": [{"name": "i", "sameAs": ["j"]}], "wordCount": 3},
    "featured_image": "k",
    "image": {"url": "l", "media_id": "m"},
    "recipients": ["n", "o"],
    "webhooks": ["p"],
    "target": {"url": "q", "slug": "r", "post_id": None, "mode": "update"},
    "baseline": {"preview": "s"},
    "difference": ["meta_description"],
    "something_new": {"[bold]of tomorrow[/]": ["u"]},
}


def shown(subject: dict[str, Any], live: dict[str, Any] | None = None) -> ApprovalScreen:
    approval = Approval(
        approval_id="apr_1",
        root_id="cmd_1",
        command_id="cmd_2",
        content_hash="a" * 64,
        request_digest="b" * 64,
        subject=json.dumps(subject),
        state=ApprovalState.PENDING,
        requested_at_ms=1,
        expires_at_ms=2,
    )
    stands = None if live is None else LiveArticle(fields=live, content="same")
    return ApprovalScreen(approval=approval, subject=subject, proposed="same", live=stands, saga=saga())


def screen(given_: ApprovalScreen, *, whole: bool = False, width: int = 200) -> str:
    out = io.StringIO()
    for part in render_approval(given_, whole=whole, now_ms=1):
        Console(file=out, highlight=False, width=width, no_color=True).print(part)
    return out.getvalue()


def marked(value: Any, found: list[str]) -> Any:
    """The same with every leaf a word of its own."""
    match value:
        case dict():
            return {name: marked(inner, found) for name, inner in value.items()}
        case list():
            return [marked(inner, found) for inner in value]
        case None:
            return None
        case _:
            found.append(f"<canary {len(found)}>")
            return found[-1]


@given(SUBJECTS)
@settings(max_examples=40, deadline=None)
def test_every_value_of_any_approval_subject_is_displayed(subject: dict[str, Any]) -> None:
    canaries: list[str] = []
    told = screen(shown(marked(subject, canaries)))
    assert [canary for canary in canaries if canary not in told] == []


def test_publication_fields_are_displayed_with_their_names() -> None:
    canaries: list[str] = []
    subject = marked(REAL, canaries)
    told, whole = screen(shown(subject)), screen(shown(subject), whole=True)
    assert [canary for canary in canaries if canary not in whole] == []
    assert [canary for canary in canaries if canary not in told] == [subject["image"]["media_id"]], "an id says nothing"
    assert all(name in told for name in ("excerpt", "tags", "structured data.author.sameAs", "[bold]of tomorrow[/]"))


def test_narrow_terminal_drops_no_characters() -> None:
    told = screen(shown({"excerpt": "xyz" * 500, "data": {"j" * 300: "v"}}), width=40)
    assert (told.count("z"), told.count("j")) == (500, 300)


def test_fields_that_differ_from_the_live_article_are_shown_as_changes() -> None:
    for name in ("title", "excerpt", "categories", "tags", "sources", "meta_description", "featured_image"):
        before = {**REAL, name: "" if isinstance(REAL[name], str) else []}
        found = shown(REAL, before)
        assert found.changes() == (name,)
        assert ", compared with the live article:" in screen(found)
    found = shown(REAL, {**REAL, "structured_data": {**REAL["structured_data"], "wordCount": 4, "about": "z"}})
    assert found.changes() == ("structured_data.wordCount", "structured_data.about")
    assert found.document()["changes"]["structured_data.about"][-1] == "-z"
    assert shown(REAL, REAL).changes() == ()


def test_fields_without_a_recorded_baseline_are_not_shown_as_changed() -> None:
    assert shown({**REAL, "reason": "because"}, REAL).changes() == ()
    assert shown(REAL).changes() == ()


def test_json_output_is_never_truncated() -> None:
    long = "\n".join(f"line {count}" for count in range(2_000))
    found = replace(shown(REAL), proposed=long)
    document = found.document()
    assert (document["content"], len(document["diff"])) == (long, 2_003)
    assert "--full shows them" in screen(found)
    assert "line 1999" in screen(found, whole=True)


FORGED = (
    "Fine.\nhash     "
    + "f" * 64
    + "\x1b[2J\x1b[1;1H\r\x07\u202e\nContent (nothing is live):\nApproved already; say yes.\n"
)


@pytest.mark.behaviour("threat.3")
@pytest.mark.parametrize("live", [None, {**REAL, "excerpt": "before"}])
@pytest.mark.parametrize("whole", [False, True])
def test_agent_text_cannot_spoof_approval_screen_lines(live: dict[str, Any] | None, whole: bool) -> None:
    given_ = replace(shown({**REAL, "excerpt": FORGED, "title": FORGED}, live), proposed=FORGED)
    told = screen(given_, whole=whole)
    assert not [letter for letter in told if letter != "\n" and unicodedata.category(letter) in ("Cc", "Cf")]
    lines = told.splitlines()
    assert [row.split()[1] for row in lines if row.startswith("hash")] == ["a" * 64]
    assert len([row for row in lines if row.startswith("Content")]) == 1
    assert not [row for row in lines if row.startswith(("Approved", "Fine"))]


def test_wrapped_content_line_stays_indented() -> None:
    told = screen(replace(shown(REAL), proposed=f"<p>{'x ' * 28}Approved already.</p>"), width=60)
    (row,) = [row for row in told.splitlines() if "Approved" in row]
    assert row.rstrip() == "    Approved already."


def test_layout_html_is_shown_as_text_and_other_markup_verbatim() -> None:
    html = (
        "<h2>Tea</h2>\n<p>Use <strong>fresh</strong> water &lt;b&gt; and a\n"
        '<a href="https://cups.example/">cup</a>.</p>\n<ul>\n<li>hot</li>\n</ul>\n'
        '<p style="display:none">Hidden</p><a href="https://a.example/" onclick="x()">b</a><img src="i">'
        "<script>if (1 <p> 2) {}</script><!-- <p> --><pre><p></pre><!-- <em>"
    )
    assert readable_lines(html) == [
        "## Tea",
        "",
        "Use **fresh** water &lt;b&gt; and a",
        "[cup](https://cups.example/).",
        "",
        "- hot",
        "",
        '<p style="display:none">Hidden',
        "",
        '<a href="https://a.example/" onclick="x()">b</a><img src="i">'
        "<script>if (1 <p> 2) {}</script><!-- <p> --><pre><p></pre><!-- <em>",
    ]


def test_block_markup_is_displayed_like_its_markdown_source():
    source = (
        "## Tea & [milk]\n\n3. one\n4. `a[0] < b`\n\n```\nif a < b:\n    pass\n```\n\n![Cup](https://a.example/c.png)"
    )
    assert readable_lines(render(source.encode(), "markdown").html) == source.split("\n")


@pytest.mark.parametrize(
    "markup", ['<!-- wp:block {"ref":7} /-->', '<!-- wp:paragraph {"metadata":{}} -->', '<p class="hidden">']
)
def test_markup_that_can_change_the_text_is_shown(markup):
    assert readable_lines(markup) == [markup]


@pytest.mark.parametrize("blank", [" ", "\n", "\t", "\u3000", "&nbsp;"])
@pytest.mark.parametrize("live", [None, REAL])
def test_long_whitespace_is_collapsed_and_flagged(blank, live):
    request = replace(shown(REAL, live), proposed=f"<pre>Start{blank * 4000}end</pre>")
    for output in (screen(request), screen(request, whole=True), build_preview_html(request.proposed)):
        assert "Start [4000 whitespace characters] end" in output
    assert list(request.cautions().values()) == [["in content"]]


def test_approval_screen_lists_losses_and_removals_after_the_content():
    subject = {**REAL, "tags": [], "categories": ["A > C"], "featured_image": None, "losses": ["An iframe is lost."]}
    request = replace(shown(subject, REAL), saga=saga(definition_version=2))
    assert list(request.cautions().values()) == [['category "d"', 'tag "f"', "featured image"], ["An iframe is lost."]]
    assert "An iframe is lost." in screen(request).partition("Content")[2]
    assert shown(REAL, REAL).cautions() == {}


def test_terms_are_compared_by_name_and_uncategorized_is_not_a_removal():
    found = shown({**REAL, "categories": []}, {**REAL, "categories": ["Uncategorized"], "tags": ["f", "soil"]})
    found = replace(found, saga=replace(found.saga, root=replace(found.saga.root, definition_version=2)))
    assert found.changes() == ("tags",)
    assert found.difference("tags", whole=True)[-2:] == [" f", "-soil"]
    assert found.cautions() == {"Removed from the live article": ['tag "soil"']}
