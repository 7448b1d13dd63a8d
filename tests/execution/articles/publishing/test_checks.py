"""What validation finds by reading the frozen article."""

from dataclasses import replace
from typing import Any

import pytest

from execution.articles.publishing.gates.checks import LISTED_MAX, article_findings, external_urls, is_link
from execution.articles.publishing.params import PublishParams
from tests.execution.articles.world import planned

PARAMS = PublishParams.of(planned().params)
HTML = "<p>text</p>"


def found(html: str = HTML, **changed: Any) -> list[tuple[str, str]]:
    return [(finding.code, finding.where) for finding in article_findings(replace(PARAMS, **changed), html)]


def test_article_without_optional_fields_has_no_findings() -> None:
    assert found() == []


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ({"title": " "}, ("title_missing", "title")),
        ({"title": "x" * 201}, ("title_too_long", "title")),
        ({"title": "a\u202eb"}, ("hidden_character", "title")),
        ({"slug": "2024"}, ("slug_invalid", "slug")),
        ({"html": "<p> &nbsp; </p><script>x</script>"}, ("content_empty", "content")),
        ({"structured_data": {"@type": "Article"}}, ("structured_data_invalid", "structured_data")),
        ({"structured_data": {"@context": "https://schema.org"}}, ("structured_data_invalid", "structured_data")),
        ({"structured_data": [1]}, ("structured_data_invalid", "structured_data")),
        ({"sources": ("/relative",)}, ("link_invalid", "sources")),
        ({"sources": ("ftp://x.example/",)}, ("link_invalid", "sources")),
        ({"html": '<a href="javascript:alert(1)">x</a>'}, ("link_invalid", "content")),
        ({"html": '<a href="">x</a>'}, ("link_invalid", "content")),
    ],
)
def test_each_finding_names_its_code_and_field(changed: dict[str, Any], expected: tuple[str, str]) -> None:
    assert found(**changed) == [expected]


@pytest.mark.parametrize("name", ["meta_description", "sources", "structured_data", "featured_image"])
def test_missing_optional_field_is_a_finding_only_if_the_site_requires_it(name: str) -> None:
    assert found(require=(name,)) == [("required_field_missing", name)]
    given: dict[str, Any] = {
        "meta_description": "x",
        "sources": ("https://x.example/",),
        "featured_image": "artifact://x",
        "structured_data": {"@context": "https://schema.org", "@type": "Article"},
    }
    assert found(require=(name,), **{name: given[name]}) == []


def test_a_graph_of_structured_data_needs_a_type_on_every_node() -> None:
    graph = {"@context": "https://schema.org", "@graph": [{"@type": "Article"}, {}]}
    assert found(structured_data=graph) == [("structured_data_invalid", "structured_data")]
    assert found(structured_data={**graph, "@graph": [{"@type": "Article"}]}) == []


def test_plain_http_is_a_finding_only_where_the_site_requires_https() -> None:
    html = '<p>x<a href="http://x.example/">y</a></p>'
    assert found(html) == []
    assert found(html, require=("links_https",)) == [("link_not_https", "content")]


def test_article_with_only_media_is_not_reported_as_empty() -> None:
    assert found('<img src="data:image/png;base64,AA">') == []


def test_findings_of_one_kind_are_capped() -> None:
    html = "x" + "".join(f'<a href="bad:{n}">y</a>' for n in range(50))
    assert len(found(html)) == LISTED_MAX


@pytest.mark.parametrize(
    ("link", "absolute", "valid"),
    [
        ("https://x.example/a?b=1#c", True, True),
        ("http://127.0.0.1:8080/", True, True),
        ("https://", True, False),
        ("https://x.example:port/", True, False),
        ("https://[::1/", True, False),
        ("https://x.example/a b", True, False),
        ("https://x.example/\u202e", True, False),
        ("/a", False, True),
        ("#part", False, True),
        ("mailto:ann@example.org", False, True),
        ("mailto:ann@example.org", True, False),
        ("data:text/html,x", False, False),
        ("", False, False),
    ],
)
def test_link_syntax_is_validated(link: str, absolute: bool, valid: bool) -> None:
    assert is_link(link, absolute=absolute) is valid


def test_links_to_check_are_deduplicated_and_exclude_the_article_itself() -> None:
    html = (
        '<a href="https://x.example/a?b=1&amp;c=2#one">x</a><a href="https://x.example/a?b=1&c=2">x</a>'
        f'<a href="{PARAMS.url}#top">x</a><a href="/about">x</a><a href="mailto:a@x.example">x</a>'
        '<img src="data:image/png;base64,AA"><img src="//x.example/y.png">'
    )
    params = replace(PARAMS, sources=("https://x.example/a?b=1&c=2", "http://y.example"))
    assert external_urls(params, html) == {"https://x.example/a?b=1&c=2": "content", "http://y.example": "sources"}


def test_article_with_only_a_dynamic_block_or_stored_image_is_not_empty():
    assert found("<!-- wp:latest-posts /-->") == []
    assert found(f'<img src="artifact://sha256/{"a" * 64}">') == []
    assert found("<!-- wp:paragraph --><p></p><!-- /wp:paragraph -->") == [("content_empty", "content")]


def test_only_blocking_warnings_are_findings():
    (finding,) = article_findings(PARAMS, '<img src="images/beds.png"><a href="#nowhere">x</a>')
    assert finding.code == "relative_image"
    assert "images/beds.png" in finding.detail
