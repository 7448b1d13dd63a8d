"""`urls_outside` keeps an agent's URLs on the operator's site."""

import pytest

from server.intents.declared.expressions import evaluate

ON_NO_SITE = [
    "https://example.com.evil.example/blog/a",
    "https://evilexample.com/blog/a",
    "https://example.com@evil.example/blog/a",
    "https://evil.example\\@example.com/blog/a",
    "https://evil.example#.example.com/blog/a",
    "https://evil.example?.example.com/blog/a",
    "https://evil.example/https://example.com/blog/a",
    "https://example.com:443@evil.example/blog/a",
    "https://\u0435xample.com/blog/a",
    "https://example\u3002com/blog/a",
    "https://example.com/blog/../a",
    "https://example.com/blog/%2e%2E/a",
    "https://example.com/blog/%252e%252e%252fa",
    "https://example.com/blog/..;/a",
    "https://example.com/blog/a\r\nHost: evil.example",
    "https://example.com/blog/a\n",
    " https://example.com/blog/a",
    "//example.com/blog/a",
    "ftp://example.com/blog/a",
    "",
]
ONLY_IN_DOMAIN = [
    "https://example.com",
    "https://example.com/blogger/a",
    "https://example.com/?/blog/a",
    "http://example.com/blog/a",
    "https://example.com:8443/blog/a",
    "https://www.example.com/blog/a",
]
IN_BLOG = ["https://example.com/blog", "https://EXAMPLE.com:443/blog/茶?next=../a", "https://example.com/blog/a..b/"]


@pytest.mark.parametrize(
    ("site", "outside"),
    [
        ("example.com", ON_NO_SITE),
        ("https://example.com/blog", ON_NO_SITE + ONLY_IN_DOMAIN),
        ("https://example.com/blog/", ON_NO_SITE + ONLY_IN_DOMAIN),
        ("", ON_NO_SITE + ONLY_IN_DOMAIN + IN_BLOG),
    ],
    ids=["domain", "folder", "slash", "unset"],
)
def test_look_alike_hosts_and_path_tricks_are_outside(site, outside):
    scope = {"urls": ON_NO_SITE + ONLY_IN_DOMAIN + IN_BLOG, "site": site}
    assert evaluate("urls_outside(urls, site)", scope) == outside
