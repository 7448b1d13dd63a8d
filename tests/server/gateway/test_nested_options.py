"""A strict client must send every field, so optional ones accept null at any depth."""

from jsonschema import Draft202012Validator

from server.gateway.custom_arguments import CustomArguments
from server.intents.declared.loader import parse_declared_intent

INTENT = """name = "ship"
summary = "Ship an order"
key = "ref"
systems.api.url = "https://shop.example"
steps = [{ name = "send", request = "POST /parcels", json = "${args.lines}" }]
[arguments]
ref = "string"
lines = { type = "object[]", fields = { sku = "string", size = { type = "string?", choices = ["s", "m"] } } }
"""


def test_null_omits_a_nested_optional_field():
    tool = CustomArguments(parse_declared_intent(INTENT).arguments, ["default"])
    lines = ({"sku": "x", "size": None}, {"sku": "x"}, {"sku": None})
    calls = [{"ref": "a", "lines": [line]} for line in lines]
    assert list(map(Draft202012Validator(tool.schema).is_valid, calls)) == [True, True, False]
    with_null, without = (tool.parse(tool.normalize(call))[1].model_dump() for call in calls[:2])
    assert with_null == without
