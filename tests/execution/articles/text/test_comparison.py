"""The comparison names every loss and ignores what sites harmlessly change."""

import pytest

from execution.articles.text.comparison import compare_rendering, leftover_passages, same_text, shows_text


@pytest.mark.parametrize(
    ("intended", "actual"),
    [
        ('<p>"It\'s" 2x4 -- ok... :)</p>', "<p>«&nbsp;It’s&nbsp;» 2×4 — ok… 🙂</p>"),
        ("one\ntwo\n\nthree", "<p>one<br>two</p><p>three</p>"),
        ("<p>a 🌱</p>", '<p>a <img class="emoji" alt="🌱" src="/1.svg"></p>'),
        ('<img src="http://a.example/b.png">', '<img src="data:," data-src="//cdn.example/a/b-30x20.png.webp?w=1">'),
        ('<a href="/a?b=1">x</a>', '<a href="https://a.example/a/?b=1&#038;utm=2" rel="noopener">x</a>'),
        ("<pre>a\n  b</pre>", "<pre><div><b>a</b></div><div>&nbsp; b</div></pre>"),
        ("<p>https://a.example/v</p>", '<iframe src="https://a.example/embed"></iframe>'),
        ('<p>a</p>[gallery ids="1"]<p>b</p>', '<p>a</p><img src="/1.png"><p>b</p>'),
        ("[note]Text[/note] [sic] [[video]]", "<div>Text</div> [sic] [video]"),
        ("<!-- wp:latest-posts /-->", "<ul><li>Hello</li></ul>"),
        ("<p>to a@b</p>", '<p>to <span data-cfemail="01604163">[email protected]</span></p>'),
    ],
)
def test_harmless_rendering_changes_are_ignored(intended, actual):
    assert compare_rendering(intended, actual) == ()
    assert compare_rendering(intended, f"<nav>Menu</nav>{actual}<footer>End</footer>", whole_page=True) == ()


@pytest.mark.parametrize(
    ("intended", "actual", "kind", "named"),
    [
        ("<p>Do not eat</p>", "<p>Do eat</p>", "text_missing", "Do not eat"),
        ("<p>At -5</p>", "<p>At 5</p>", "text_missing", "-5"),
        ("<p>Yes</p><p>one</p><p>two Yes</p>", "<p>one</p><p>two Yes</p>", "text_missing", '"Yes"'),
        ("<p>Body</p>", "<script>Body</script>", "text_missing", "Body"),
        ("<p>the [video] here</p>", "<p>the  here</p>", "text_missing", "[video]"),
        ("<code>[gallery]</code>", "<code></code>", "code_changed", "[gallery]"),
        ("<pre>if a:\n  b()</pre>", "<pre>if a:\nb()</pre>", "code_changed", "b()"),
        ("<code>a --b</code>", "<code>a –b</code>", "code_changed", "--b"),
        ('<a href="//a.example/x">y</a>', '<a href="//b.example/x">y</a>', "link_missing", "a.example"),
        ('<p>a</p><iframe src="//a.example/m"></iframe>', "<p>a</p>", "media_missing", "a.example/m"),
        ('<img src="/a.png">', '<img src="/b.png">', "media_missing", "a.png"),
        ("<svg></svg>", "", "media_missing", "svg"),
    ],
)
def test_each_rendering_loss_is_reported_by_name(intended, actual, kind, named):
    (loss,) = [one for one in compare_rendering(intended, actual) if one.lost]
    assert loss.kind == kind
    assert named in loss.message


def test_additions_are_reported_but_are_not_losses():
    found = compare_rendering("<p>Body</p>", '<p>Body</p><p>Share this</p><img src="/ad.png">')
    assert [(one.kind, one.lost) for one in found] == [("text_added", False), ("media_added", False)]


def test_only_the_first_page_of_a_paginated_post_is_expected_at_its_url():
    assert compare_rendering("<p>one</p><!--nextpage--><p>two</p>", "<p>one</p>", whole_page=True) == ()


def test_text_that_an_update_removed_is_found_on_a_stale_page():
    new = "<p>This paragraph stays in place.</p>"
    old = new + "<p>This claim was withdrawn.</p>"
    assert ["withdrawn" in one.message for one in leftover_passages(old, new, old)] == [True]
    assert leftover_passages(old, new, new) == ()


def test_titles_are_compared_as_plain_text():
    assert same_text("It's Vec<T> :)", "It&#8217;s Vec&lt;T&gt; 🙂")
    assert not same_text("Vec<T>", "Vec<T>")
    assert not same_text("Kale", "Kale 2")
    assert shows_text("Kale", "<nav>Menu</nav><h1>Kale</h1>")
