"""A request that is refused before it reaches a tool is answered under its own ID, or the client would keep waiting."""

import json

import pytest

from server.endpoints.mcp_server import MESSAGE_VALUES_MAX, error_body, parse_message
from server.gateway.errors import GatewayRefused, standard_refusal

SHEET = {
    "name": "propose_sheet",
    "arguments": {"id": "inner", "rows": [{"id": 1}] * MESSAGE_VALUES_MAX, "last": {"id": 2}},
}


def refusal(raw):
    with pytest.raises(GatewayRefused) as refused:
        parse_message(raw)
    return error_body(refused.value.refusal, raw)


@pytest.mark.parametrize("request_id", [0, 17, "call-1"])
@pytest.mark.parametrize("order", ["jsonrpc id method params", "method params jsonrpc id", "params id method jsonrpc"])
def test_a_request_with_too_many_values_gets_its_id_and_the_limit(order, request_id):
    members = {"jsonrpc": "2.0", "id": request_id, "method": "tools/call", "params": SHEET}
    answer = refusal(json.dumps({name: members[name] for name in order.split()}).encode() + b"\n")
    assert answer["id"] == request_id
    assert str(MESSAGE_VALUES_MAX) in answer["error"]["message"]


@pytest.mark.parametrize(
    ("raw", "request_id"),
    [
        (b'{"jsonrpc":"2.0","id":3,"method":"ping","params":{"x":NaN}}', 3),
        (b'{"jsonrpc":"2.0","id":3,"method":"ping","params":{"x":"\\ud800"}}', 3),
        (b'{"jsonrpc":"2.0","id":3,"method":"ping","params":[1]}', 3),
        (b'{"jsonrpc":"2.0","method":"ping","params":{"x":NaN,"id":3}}', None),
        (b'{"jsonrpc":"2.0","method":"ping","x":NaN,"y":",\\"id\\":3}"}', None),
        (b'{"jsonrpc":"2.0","id":1.5,"method":"ping"}', None),
        (b'[{"jsonrpc":"2.0","method":"ping","id":3}]', None),
    ],
)
def test_only_the_requests_own_id_is_used(raw, request_id):
    assert refusal(raw)["id"] == request_id


@pytest.mark.parametrize(("code", "blamed"), [("invalid_argument", False), ("new", False), ("malformed_token", True)])
def test_only_a_token_error_blames_the_token(code, blamed):
    assert ("token" in standard_refusal(code).fix) == blamed
