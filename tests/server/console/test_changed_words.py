"""The second line of an inbox row has the words that change, and counts what it leaves out."""

from server.console.layout.change import diff_lines
from server.console.layout.changed_words import RowValue, changed_value, words_of_diff, words_of_html
from server.console.layout.row import Row

FILLER = "The same long sentence stands here again. " * 30


def sides(values):
    return [(value.old, value.new) for value in values]


def test_a_removal_comes_before_an_earlier_replacement():
    lines = diff_lines(["-timeout: 30", "+timeout: 60", " retries: 3", "-verify: true"])
    assert sides(words_of_diff(lines)) == [("verify: true", ""), ("30", "60")]


def test_a_change_of_indentation_is_visible():
    assert sides(words_of_diff(diff_lines(["-  c: 2", "+    c: 2"]))) == [("␣␣c: 2", "␣␣␣␣c: 2")]


def test_a_long_text_shows_its_changed_word_after_its_context():
    (value,) = changed_value("terms", f"{FILLER}Pay within 30 days. {FILLER}", f"{FILLER}Pay within 3 days. {FILLER}")
    assert value == RowValue("terms", "30", "3", plain="Pay within")


def test_an_article_shows_its_text_without_the_markup():
    before, after = (f"<p>{FILLER}</p><p>Boil for <b>{minutes}</b> minutes.</p>" for minutes in (10, 40))
    assert sides(words_of_html(before, after)) == [("10", "40")]


def test_every_change_is_shown_or_counted():
    lines = [line for number in range(40) for line in (f"-key{number}: old", f"+key{number}: new", " same")]
    line = Row(values=words_of_diff(diff_lines(lines)), notes=[("owner", "Ann")]).line
    assert 0 < line.narrow_count < len(line.values) < 40
    assert (len(line.values) + line.omitted, line.narrow_count + line.narrow_omitted) == (40, 40)
