"""Stray output around a REST response is ignored, and nothing else is mistaken for the response."""

import pytest

from adapters.http.responses import Reply
from adapters.wordpress.noise import strip_php_output

BOM = b"\xef\xbb\xbf"
NOISE = (
    b"",
    BOM + BOM,
    b'\r\n<!-- cache {"hit": []} -->',
    b"<br />\n<b>Warning</b>: f(): expects string[] in <b>/caf\xe9.php</b><br />\n",
    b"\n[25-Dec 10:00] PHP Deprecated: {closure}\n",
    b'<script>var a = {"b": []};</script><style>p{}</style>\n',
)


@pytest.mark.parametrize("document", [b"[]", b'[{"id":1}]', '{"raw":"<html><!-- é [] {\\"a"}'.encode()])
def test_json_document_is_found_among_php_notices(document):
    for before in NOISE:
        for after in NOISE:
            assert strip_php_output(Reply(status=200, body=before + document + after)) == Reply(
                status=200, body=document
            )


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"<!doctype html><p>\n[]\n</p>",
        b"<b>Fatal error</b>: expected int[]\n",
        b"<pre>[]</pre>",
        b'[{"id":1,"tags":\n[]\n',
        b'[]\n[{"id":1}]',
        b"<!-- \n[]\n",
        pytest.param(b'{"a":' * 100_000, id="deep"),
    ],
)
def test_html_truncated_or_ambiguous_body_yields_no_json_document(body):
    assert strip_php_output(Reply(status=200, body=body)) is None


def test_an_error_keeps_its_status_when_php_sent_the_headers_too_early():
    body = b'{"code":"rest_post_invalid_id","data":{"status":404}}'
    assert strip_php_output(Reply(status=200, body=BOM + body)) == Reply(status=404, body=body)
