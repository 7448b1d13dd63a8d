"""Size limits on response bodies."""

import json

import pytest

from adapters.http.responses import UnreadableResponse, parse_json


def test_a_full_page_of_posts_with_what_plugins_add_is_read() -> None:
    added = {f"key_{number}": {"value": number} for number in range(240)}
    page = [{"id": number, "yoast_head_json": added} for number in range(100)]
    assert parse_json(json.dumps(page).encode()) == page


def test_response_with_too_many_json_values_is_rejected() -> None:
    with pytest.raises(UnreadableResponse):
        parse_json(b"[" + b"[]," * 1_000_000 + b"[]]")
