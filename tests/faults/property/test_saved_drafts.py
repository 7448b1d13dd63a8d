"""Whatever an editor changes in a draft is signed and shown, and the block editor's own rewriting is neither."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from execution.articles.publishing.content.content import render
from execution.articles.text.reading.harmless import is_harmless_source
from execution.articles.text.reading.saved_blocks import is_same_markup, keep_untouched_blocks
from execution.articles.text.reading.view import reading_html
from server.console.layout.content_diff import content_diffs
from tests.support.wordpress.rewriting import as_the_editor_saves

SITE = "https://blog.example"
SOURCES = (
    "You boil the plums, as [the recipe](/recipe) says.",
    "Write [gallery] or pass --force if sugar > 1.",
    "## Boiling",
    "### Cooling the jam",
    f"![Ripe plums]({SITE}/plums.png)",
    f"[![Full jars]({SITE}/jars.png)](/jars)",
    "- Halve [them]\n- Stir **well**\n  - Use a [`spoon`](/spoon)",
    "3. Fill\n4. Seal",
    "> Plums keep for a year.",
    "| Fruit | Sugar |\n|---|--:|\n| Plum | half |",
    "```python\nprint(jars[0])\n```",
    "---",
    '<div lang="fr">Bonne confiture</div>',
)
BLOCKS = [render(source.encode(), "markdown").html for source in SOURCES]
NEW = "zebra"
CHANGES = {
    "word": (r"(?<=[> ])[A-Za-z]{4,}(?=[^<>]*</)", NEW),
    "link": (r'(?<= href=")[^"]+', f"/{NEW}"),
    "picture": (r'(?<= src=")[^"]+', f"{SITE}/{NEW}.png"),
    "alt text": (r'(?<= alt=")[^"]+', NEW),
    "attribute's value": (r'(?<= (?:lang|tart)=")[^"]+|(?<= id=")[^"]+|(?<= data-align=")[^"]+', NEW),
    "new attribute": (r"(<[a-z]\w*)(?=[ >])", rf'\1 title="{NEW}"'),
    "new class": (r'(?<= class=")', f"wp-block-{NEW} "),
    "new setting": (r"(<!-- wp:[\w-]+ )(?=-->)", rf'\1{{"align":"{NEW}"}} '),
    "further setting": (r'(<!-- wp:[\w-]+ \{)(?=")', rf'\1"sizeSlug":"{NEW}",'),
    "anchor": (r'(?<="anchor":")[^"]+', NEW),
    "kind of block": (r"(?<=<!-- wp:)[\w-]+", NEW),
}
articles = st.lists(st.sampled_from(BLOCKS), min_size=1, max_size=6).map("\n".join)


def shown(before, after, kind):
    lines = (line for passage in content_diffs(before, after, is_corrected=True)["content"] for line in passage.lines)
    return [span.text for line in lines for span in line if span.kind == kind]


@given(articles)
def test_a_save_without_a_change_signs_the_proposal(proposed):
    assert keep_untouched_blocks(proposed, as_the_editor_saves(proposed)) == proposed


@pytest.mark.parametrize("change", CHANGES)
@given(data=st.data(), has_typo=st.booleans())
def test_one_change_is_signed_and_shown_also_beside_a_corrected_word(change, data, has_typo):
    pattern, replacement = CHANGES[change]
    suitable = [block for block in BLOCKS if re.search(pattern, as_the_editor_saves(block))]
    blocks = [data.draw(articles), data.draw(st.sampled_from(suitable)), data.draw(articles)]
    proposed = "\n".join([*blocks, "<!-- wp:paragraph -->\n<p>1 2 3</p>\n<!-- /wp:paragraph -->"])
    saved = as_the_editor_saves(proposed)
    place = data.draw(st.sampled_from(list(re.finditer(pattern, saved))))
    saved = saved[: place.start()] + place.expand(replacement) + saved[place.end() :]
    if has_typo:
        saved = saved.replace("1 2 3", "1 9 3")

    signed = keep_untouched_blocks(proposed, saved)
    assert (is_same_markup(signed, saved), signed.count(NEW)) == (True, 1)
    inserted = shown(proposed, signed, "ins")
    assert NEW in "".join(inserted)
    texts = re.findall(r">([^<]*[a-z]{4}[^<]*)<", proposed)
    if change == "word" and len(set(texts)) == len(texts):  # a diff may pair a repeated line with its twin
        assert inserted == [NEW, "9"][: 1 + has_typo]


@given(st.permutations(BLOCKS), st.integers(0, len(BLOCKS) - 1))
def test_moved_blocks_keep_their_escaping(order, removed):
    saved = as_the_editor_saves("\n".join(order[:removed] + order[removed + 1 :]))
    signed = keep_untouched_blocks("\n".join(BLOCKS), saved)
    assert (is_same_markup(signed, saved), "[" in signed) == (True, False)


@given(*[st.lists(st.sampled_from(["<!-- wp:a -->", "<!-- /wp:a -->", "<!-- /wp:b -->", "<p>", "x", "\n"]))] * 2)
def test_unbalanced_blocks_lose_nothing(proposed, saved):
    assert is_same_markup(keep_untouched_blocks("".join(proposed), "".join(saved)), "".join(saved))


def test_the_other_items_of_a_corrected_list_keep_their_escaping():
    proposed = BLOCKS[6]
    signed = keep_untouched_blocks(proposed, as_the_editor_saves(proposed).replace("Stir", "Mix"))
    assert ("Halve &#091;them]" in signed, "Mix" in signed) == (True, True)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("<p>&lt;b&gt;a</p>", "<p><b>a</p>"),
        ("<p>a b</p>", "<p>a&nbsp;b</p>"),
        ("<pre>a\n b</pre>", "<pre>a\nb</pre>"),
        ("<script>a&amp;b</script>", "<script>a&b</script>"),
        ('<a href="/a" href="/b">', '<a href="/b" href="/a">'),
        ("<p>a</p>", '<p class="wp-block-list">a</p>'),
        ("<!-- wp:a -->", "<!-- wp:a /-->"),
    ],
)
def test_other_differences_are_changes_and_are_shown(one, other):
    assert not is_same_markup(one, other)
    assert shown(one, other, "ins") + shown(one, other, "del")


@pytest.mark.parametrize(
    ("one", "other", "remark"),
    [
        ("<table><tr><th>a</th></tr></table>", "<table><tr><td>a</td></tr></table>", "⟨cell⟩"),
        ("<p>So **much** jam</p>", "<p>So <strong>much</strong> jam</p>", "⟨bold⟩"),
        ("<p>a</p>", "<p>a</p><p></p>", "⟨paragraph⟩"),
    ],
)
def test_markup_that_leaves_the_words_as_they_are_is_shown_beside_a_corrected_word(one, other, remark):
    inserted = shown(f"<p>1 2 3</p><hr>{one}", f"<p>1 9 3</p><hr>{other}", "ins")
    assert (inserted[0], remark in "".join(inserted)) == ("9", True)


def test_a_new_picture_is_shown_without_markup():
    picture = (
        '<!-- wp:image {"id":9,"sizeSlug":"large","linkDestination":"none"} -->\n'
        f'<figure class="wp-block-image size-large"><img src="{SITE}/pot.png" alt="A pot" class="wp-image-9"/></figure>'
        "\n<!-- /wp:image -->"
    )
    assert "".join(shown(BLOCKS[0], f"{BLOCKS[0]}\n{picture}", "ins")).strip("¶") == "(picture pot.png: A pot)"
    assert "8" in "".join(shown(picture, picture.replace("9", "8"), "ins"))


def test_only_an_anchor_that_repeats_the_id_is_known_to_be_harmless():
    saved = as_the_editor_saves(BLOCKS[2])
    other = saved.replace('"anchor":"boiling"', '"anchor":"other"')
    assert [is_harmless_source(html, [SITE]) for html in (saved, other)] == [True, False]
    assert ["anchor" in reading_html(html, {}) for html in (saved, other)] == [False, True]
