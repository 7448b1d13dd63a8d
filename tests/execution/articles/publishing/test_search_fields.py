"""The `seo` argument, and the comparison of a page's head with it."""

import pytest

from execution.articles.ports.post_fields import field_hash
from execution.articles.ports.search import RANK_MATH, SearchSettings
from execution.articles.publishing.site.search.head_check import ExpectedHead
from execution.articles.text.page_head import parse_head
from server.gateway.arguments import ProposePublish, parse_arguments
from server.gateway.errors import GatewayRefused
from server.gateway.request import publish_proposal

ARTICLE = {"site": "blog", "article_id": "jam", "version": 1, "title": "Jam", "content": "Boil."}
NOINDEX = "<meta name='robots' content='follow, noindex'>"
CANONICAL = '<link rel="canonical" href="https://example.org/%e7%b3%96/">'


def proposal(**arguments):
    return publish_proposal(parse_arguments(ProposePublish, ARTICLE | arguments))


@pytest.mark.parametrize("seo", [None, {}, "", "{}", {"title": " ", "canonical": "", "index": None}])
def test_an_unused_seo_argument_leaves_the_fingerprint_as_it_is(seo):
    assert proposal(seo=seo) == proposal()
    assert "seo" not in proposal().arguments


@pytest.mark.parametrize("seo", [{"index": False}, {"index": "false", "title": None}, '{"index": false}'])
def test_noindex_arrives_however_a_host_sends_it(seo):
    assert proposal(seo=seo).arguments["seo"] == {"index": False}


@pytest.mark.parametrize(
    ("seo", "named"),
    [
        ({"canonical": "/jam/"}, "seo.canonical"),
        ({"canonical": "javascript:alert(1)"}, "seo.canonical"),
        ({"canonical": "https://blog.example@example.org/"}, "seo.canonical"),
        ({"title": "Two\nlines"}, "seo.title"),
        ({"index": "noindex"}, "seo.index"),
        ({"noindex": True}, "seo.noindex"),
        ({"description": "Jam"}, "meta_description"),
    ],
)
def test_a_bad_value_is_refused_by_name(seo, named):
    with pytest.raises(GatewayRefused) as raised:
        proposal(seo=seo)
    assert named in raised.value.refusal.fix


@pytest.mark.parametrize(
    ("written", "html", "is_right"),
    [
        ({"seo.title": "Jo's jam"}, "<title>Jo&#8217;s Jam</title>", True),
        ({"seo.title": "Jam 2027"}, "<title>Jam 2024</title><body><h1>Jam 2027</h1>", False),
        ({"seo.title": "Jam %date(Y)% %sep% Us"}, "<title>Jam 2027 | Us</title>", True),
        ({"seo.title": "Jam %currentyear%"}, "<title>Jam %currentyear%</title>", False),
        ({"seo.title": "New %sitename%"}, "<title>Old site</title>", False),
        ({"seo.title": ""}, "<title>Old</title>", False),
        ({"seo.title": ""}, "<title>Jam - Us</title>", True),
        ({"meta_description": "New"}, "<meta name=description content=New><meta name=description content=Old>", False),
        ({"meta_description": "New"}, "", False),
        ({"meta_description": ""}, "<meta name=description content=Old>", False),
        ({"seo.canonical": "https://example.org/糖/"}, CANONICAL, True),
        ({"seo.canonical": "https://example.org/"}, CANONICAL, False),
        ({"seo.canonical": "https://example.org/", "seo.index": False}, NOINDEX, True),
        ({"seo.index": False}, f"<!-- {NOINDEX} --><meta name=robots content='max-image-preview:none'>", False),
        ({"seo.index": None}, NOINDEX, False),
    ],
)
def test_the_head_is_compared_with_what_was_written(written, html, is_right):
    expected = ExpectedHead(
        written=written,
        replaced={name: field_hash(name, "Old") for name in written},
        settings=SearchSettings(seo_plugin=RANK_MATH),
        urls=("https://blog.example/jam/",),
        title="Jam",
        html="<p>Boil.</p>",
    )
    assert (not list(expected.problems(parse_head(html)))) == is_right
