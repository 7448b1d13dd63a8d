"""Text replacements change only what they match."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from execution.articles.text.replacements import (
    ReplacementRefused,
    TextReplacement,
    append_html,
    apply_replacements,
    keeps_spans,
)

WRAPPERS = (
    "<!-- wp:paragraph -->\n<p>{}</p>\n<!-- /wp:paragraph -->",
    '<!-- wp:acme/box {{"a":"\\u003cb\\u003e"}} -->\r\n<DIV  class=x>{}<br/></DIV><!-- /wp:acme/box -->',
    '[gallery ids="1,2"]{}<!-- wp:latest-posts /-->',
    "<b>never closed {}&nbsp;&#8217;",
    "{}<!-- /wp:stray -->",
)
PROSE = st.text(st.characters(exclude_characters="<@", exclude_categories=["Cs"]), max_size=12)
PASSAGES = st.lists(st.tuples(st.sampled_from(WRAPPERS), PROSE, st.none() | PROSE, PROSE), max_size=8)
PARAGRAPH = WRAPPERS[0]


@given(PASSAGES, st.randoms())
def test_replacements_change_their_matches_and_no_other_byte(passages, random):
    before, expected, replacements = "", "", []
    for number, (wrapper, left, new, right) in enumerate(passages):
        old = f"@{number}@"
        before += wrapper.format(left + old + right)
        expected += wrapper.format(left + (old if new is None else new) + right)
        replacements += [] if new is None else [TextReplacement(old, new)]
    random.shuffle(replacements)
    edited = apply_replacements(before, replacements)
    assert edited.html == expected
    assert keeps_spans(before, edited.kept, expected)
    assert append_html(expected, PARAGRAPH.format("More")).startswith(expected)


@pytest.mark.parametrize(
    ("before", "replacements", "after"),
    [
        ("a b", [("a", "b"), ("b", "a")], "b a"),
        ("x It&#8217;s&nbsp;Q&amp;A y", [("It's Q&A", "z")], "x z y"),
        ("\u201cone\r\ntwo\u201d.", [('"one\ntwo"', "z")], "z."),
        ('<a href="/teh">teh</a>', [("teh", "the", True)], '<a href="/teh">the</a>'),
        ('<a href="/teh">/teh</a>', [("/teh", "/the", True)], '<a href="/the">/the</a>'),
        ("teh, teh", [("teh", "the", True)], "the, the"),
    ],
)
def test_replacements_match_the_expected_text(before, replacements, after):
    edited = apply_replacements(PARAGRAPH.format(before), [TextReplacement(*each) for each in replacements])
    assert edited.html == PARAGRAPH.format(after)


@pytest.mark.parametrize(
    ("replacements", "code"),
    [
        ([("four", "x")], "text_not_found"),
        ([("one", "x")], "text_ambiguous"),
        ([("one two", "x"), ("two one", "y")], "text_ambiguous"),
        ([("<!-- /wp:paragraph -->", "")], "markup_broken"),
        ([("<!-- wp:paragraph", "<!-- wp:paragraph {no}")], "markup_broken"),
        ([("two", "<b>two")], "markup_broken"),
        ([("two", "a<b")], "markup_broken"),
        ([("two", "<!-- two")], "markup_broken"),
        ([("two", "two</p><p>three")], "markup_broken"),
    ],
)
def test_invalid_replacement_is_rejected_with_its_code(replacements, code):
    with pytest.raises(ReplacementRefused) as refused:
        apply_replacements(PARAGRAPH.format("one two one"), [TextReplacement(*each) for each in replacements])
    assert refused.value.code == code


def edit(html, old, new, every=True):
    return apply_replacements(html, [TextReplacement(old, new, every)])


FAQ = '<!-- wp:acme/faq {{"items":[{{"answer":"We open in {0}."}}]}} --><p>We open in {0}.</p><!-- /wp:acme/faq -->'
COLUMN = '<!-- wp:column {{"width":"50%"}} --><div style="flex-basis:50%"><p>{}</p></div><!-- /wp:column -->'
MENU = '<!-- wp:navigation-link {{"label":"Call {}","url":"tel:+1{}"}} /-->'
HEADING = "<!-- wp:heading {0}-->\n<h{1}>Jam</h{1}>\n<!-- /wp:heading -->"
PICTURE = '<a href="{}"><img src="{}" alt=""></a>'


@pytest.mark.parametrize(
    ("before", "old", "new", "after", "warning"),
    [
        (COLUMN.format("50%"), "50%", "30%", COLUMN.format("30%"), "2 places of the markup"),
        ("&#8220;only 20 seats&#8221;", "20", "25", "&#8220;only 25 seats&#8221;", None),
        (
            '2025 [b link="/2025/m.pdf"]\nhttps://a.org/2025/',
            "2025",
            "2026",
            '2026 [b link="/2025/m.pdf"]\nhttps://a.org/2025/',
            "markup",
        ),
        ("<style>a{color:green}</style>green", "green", "red", "<style>a{color:green}</style>red", "markup"),
        ("Tea, tea and the team", "tea", "coffee", "Tea, coffee and the team", 'left inside a longer word: "team"'),
        ("Tea and tea", "tea", "coffee", "Tea and coffee", 'other capitals: "Tea"'),
        ("the team", "tea", "coffee", "the coffeem", 'replaced inside a longer word: "team"'),
        ("20 or 20.50", "20", "25", "25 or 20.50", '"20.50"'),
        ("緑茶と紅茶", "茶", "酒", "緑酒と紅酒", None),
        ("Anna's, Anna’s, Anna&#8217;s", "Anna's", "Bea's", "Bea's, Bea’s, Bea&#8217;s", None),
        ("a - b, c-d -- e", "--", "—", "a - b, c-d — e", None),
        (
            "555 0100, 555&#8209;0100, <b>555</b>.0100",
            "555 0100",
            "555 0199",
            "555 0199, 555&#8209;0199, <b>555</b>.0199",
            None,
        ),
        (
            '<a href="tel:+44-20-5550100">Call</a>',
            "020 555 0100",
            "020 555 0199",
            '<a href="tel:+44-20-5550199">Call</a>',
            None,
        ),
        (
            '<!-- wp:a/b {"url":"http:\\/\\/a.org\\/x"} /-->',
            "http://a.org/x",
            "http://a.org/y",
            '<!-- wp:a/b {"url":"http:\\/\\/a.org\\/y"} /-->',
            None,
        ),
        (
            FAQ.format("March"),
            "<p>We open in March.",
            "<p>Closed.",
            FAQ.format("March").replace("<p>We open in March.", "<p>Closed."),
            "settings",
        ),
    ],
)
def test_all_means_the_text_that_readers_see_and_reports_the_rest(before, old, new, after, warning):
    edited = edit(before, old, new)
    assert edited.html == after
    assert warning in " ".join(edited.warnings) if warning else edited.warnings == ()


@pytest.mark.parametrize("every", [False, True])
@pytest.mark.parametrize(
    ("before", "old", "new", "after"),
    [
        (FAQ.format("March"), "March", "April", FAQ.format("April")),
        ('<a href="tel:5550100">5550100</a>', "5550100", "5550199", '<a href="tel:5550199">5550199</a>'),
        (MENU.format("123456 or 555 0100", "5550100"), "0100", "0199", MENU.format("123456 or 555 0199", "5550199")),
        (MENU.format("555-0100", "5550100"), "555-0100", "555-0199", MENU.format("555-0199", "5550199")),
        ('<a href="mailto:a@b.org">a@b.org</a>', "a@b.org", "c@b.org", '<a href="mailto:c@b.org">c@b.org</a>'),
        ('<img alt="A shed">', "A shed", 'The "Big" shed', '<img alt="The &quot;Big&quot; shed">'),
        ('See <a href="/s">our shop</a> now', "See our shop now", "Try our shop", 'Try <a href="/s">our shop</a>'),
        (HEADING.format("", 2), "<h2>Jam</h2>", "<h3>Jam</h3>", HEADING.format('{"level":3} ', 3)),
        (HEADING.format('{"level":3} ', 3), "<h3>Jam</h3>", "<h2>Jam</h2>", HEADING.format("", 2)),
        (PICTURE.format("/a.png", "/a-9x9.png"), "/a-9x9.png", "media:12", PICTURE.format("media:12", "media:12")),
        ('[button text="Book"]', "Book", "Order", '[button text="Order"]'),
    ],
)
def test_markup_that_repeats_the_text_follows_it(before, old, new, after, every):
    edited = edit(before, old, new, every)
    assert (edited.html, edited.warnings) == (after, ())
    assert keeps_spans(before, edited.kept, after)


@pytest.mark.parametrize(
    ("before", "old", "new", "code"),
    [
        ("&#8220;seats&#8221;", "20", "25", "text_not_found"),
        ('<a href="/2025/map.pdf">Map</a>', "2025", "2026", "text_not_found"),
        (COLUMN.format("Sale"), "50%", "30%", "text_not_found"),
        ('<img alt="A shed">', 'alt="A shed"', 'alt="The "Big" shed"', "markup_broken"),
    ],
)
def test_a_word_does_not_name_markup(before, old, new, code):
    with pytest.raises(ReplacementRefused) as refused:
        edit(before, old, new)
    assert refused.value.code == code
