"""Visible text and code survive rendering, for seeded random articles."""

# ruff: noqa: RUF001 - the samples contain CJK punctuation

import random
import re
from collections import Counter
from urllib.parse import unquote

from execution.articles.publishing.content.content import ContentRefused, render
from execution.articles.text.comparison import compare_rendering
from tests.support.articles import EVERYTHING, RandomArticle, Shown

LINE_STARTS = (
    *[""] * 8,
    "- ",
    "> ",
    ">",
    "## ",
    "#",
    "    ",
    "（1）",
    "・",
    "|",
    "[{}]: ",
    "[{}]:",
    "[^{}]: ",
    "N. ",
    "N) ",
)
ABOUT_DROPPED_TEXT = {"footnote_unused", "html_removed", "relative_image", "relative_link", "renumbered_list"}
PIECES = (
    *["{}"] * 6,
    *("*{}", "{}*", "**{}**", "_{}_", "__{}__", "~~{}", "{}~~", '"{}"', "'{}", "[{}]", "({})", "<{}>", "<{}", "{}>"),
    *("{}\\", "\\{}", "${}", "{}$", "&{};", "`{}", "|{}", "!{}", "N*N", "*.{}", "{}：", "{}。", "{}、", "{} ", " "),
    *("\\begin{{a}}{}", "{}\\end{{a}}", "https://example.org/{}"),
)


def awkward_prose(seed):
    """Return Markdown with stray punctuation, and its words and numbers. Each of them occurs once."""
    chance = random.Random(seed)
    numbers = iter(chance.sample(range(100, 1000), 100))
    words = []

    def fill(form):
        if "{}" in form:
            words.append(chance.choice(["w{}z", "茶{}叶", "は{}す"]).format(next(numbers)))
            return form.format(words[-1])
        return re.sub("N", lambda _: words.append(str(next(numbers))) or words[-1], form)

    lines = (
        "".join(map(fill, [chance.choice(LINE_STARTS), *chance.choices(PIECES, k=chance.randint(1, 3))]))
        for _ in range(4)
    )
    return "".join(line + chance.choice(["\n", "\n\n"]) for line in lines), words


def list_numbers(html):
    """Return the numbers that a browser gives to the items of ordered lists."""
    counters, numbers = [], []
    for end, name, number in re.findall(r'<(/?)(ol|ul|li)(?: (?:start|value)="(\d+)")?', html):
        if name != "li":
            counters[len(counters) - bool(end) :] = [] if end else [int(number or 1)]
        elif not end:
            numbers.append(int(number or counters[-1]))
            counters[-1] = numbers[-1] + 1
    return numbers


def test_no_letter_or_digit_of_the_prose_is_dropped_without_a_warning():
    outcomes = Counter()
    for seed in range(1500):
        source, words = awkward_prose(seed)
        rendered = render(source.encode(), "markdown")
        shown = f"{unquote(Shown(rendered.html).text)} {list_numbers(rendered.html)}"
        # An unused definition that holds a URL is usual.
        unused = "".join(re.findall(r"\[[^\[\]]+\]:\s*https://\S+(?:\s+[\"'(].*)?", source))
        dropped = [word for word in words if word not in shown and word not in unused]
        warned = {each.code for each in rendered.warnings} & ABOUT_DROPPED_TEXT
        assert warned or not dropped, f"seed {seed}: {dropped} of {source!r}"
        outcomes[bool(dropped)] += 1
    assert outcomes[False] > outcomes[True] > 0


def test_text_and_code_survive_rendering():
    for seed in range(100):
        article = RandomArticle(seed)
        source = "\ufeff" + article.markdown.replace("\n", "\r\n") if seed % 2 else article.markdown
        html = render(source.encode(), "markdown").html
        shown = Shown(html)
        assert "".join(shown.text.split()) == "".join(article.words), f"seed {seed}"
        assert shown.code == article.code, f"seed {seed}"
        assert "[" not in html, f"seed {seed}: a shortcode could run"


def test_plain_text_format_renders_its_source_verbatim():
    for seed in range(30):
        source = RandomArticle(seed).markdown
        assert Shown(render(source.encode(), "text").html.replace("<br>", " ")).text.split() == source.split(), seed


def test_the_comparison_notices_any_dropped_word():
    for seed in range(40):
        html = render(RandomArticle(seed).markdown.encode(), "markdown").html
        word = random.Random(seed).choice(list(re.finditer(r"(?<=[> ])(?:soil|Käse|한글|🌱)", html)))
        assert compare_rendering(html, html) == (), f"seed {seed}"
        assert any(one.lost for one in compare_rendering(html, html[: word.start()] + html[word.end() :])), (
            f"seed {seed}"
        )


def test_malformed_markdown_gives_balanced_blocks_or_a_refusal():
    fragments = [*re.findall(r"\S+\s*", EVERYTHING), *EVERYTHING.splitlines(keepends=True), "<script>", "<div>", "<!--"]
    for seed in range(300):
        try:
            html = render("".join(random.Random(seed).choices(fragments, k=25)).encode(), "markdown").html
        except ContentRefused:
            continue
        assert html.count("<!-- wp:") == html.count("<!-- /wp:"), f"seed {seed}"
        assert "<script" not in html, f"seed {seed}"
