"""Validates the tool results that tests receive, including refusals, against the published output schema."""

import functools

from jsonschema import Draft202012Validator
from mcp.client.client import Client

from server.gateway.texts.tool_texts import PROPOSE, QUERY
from server.gateway.tools import GatewayTools


def check_result(tool, result, texts=(PROPOSE, QUERY)):
    schema = next((text.output_schema for text in texts if text.name == tool), QUERY.output_schema)
    Draft202012Validator(schema).validate(result)


def validate_everywhere():
    """Cover calls in this process and its forks, and calls through the Python SDK, which validates only successes."""
    call, call_tool = GatewayTools.call, Client.call_tool

    @functools.wraps(call)
    async def validated_call(self, given):
        answer = await call(self, given)
        check_result(given.name, answer.result.model_dump(mode="json", exclude_none=True), self.texts)
        return answer

    @functools.wraps(call_tool)
    async def validated_call_tool(self, name, *arguments, **options):
        result = await call_tool(self, name, *arguments, **options)
        is_brief = result.structured_content is None and len(result.content) > 1  # its tool lists no output schema
        if result.is_error and name.startswith(("propose_", "query_")) and not is_brief:
            check_result(name, result.structured_content)
        return result

    GatewayTools.call, Client.call_tool = validated_call, validated_call_tool
