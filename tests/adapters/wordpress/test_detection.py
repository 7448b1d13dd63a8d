"""Pasted site URLs are normalized without a request."""

import pytest

from adapters.wordpress.detection import site_url


@pytest.mark.parametrize(
    ("pasted", "url"),
    [
        ("Blog.Example.org/", "https://blog.example.org"),
        (" <http://example.org:80/blog/wp-login.php?x=1>\n", "https://example.org/blog"),
        ("example.org/?next=https://example.com", "https://example.org"),
        ("HTTPS://müller.example:8443/wp-json/wp/v2", "https://xn--mller-kva.example:8443"),
        ("localhost:8080/index.php?rest_route=/", "http://localhost:8080"),
        ("https://[::1]/wp-admin", "https://[::1]"),
    ],
)
def test_pasted_url_is_normalized_to_the_site_url(pasted, url):
    assert site_url(pasted) == url


@pytest.mark.parametrize("pasted", ["", "my blog", "ftp://example.org", "https://anna:secret@example.org"])
def test_invalid_site_url_is_rejected(pasted):
    with pytest.raises(ValueError, match="not a site URL"):
        site_url(pasted)
