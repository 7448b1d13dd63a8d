"""Errors that servers return as ordinary results, and successes that resemble them."""

import pytest

from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import parse_json

ERRORS = [
    "Error: Sheet 'Nope' not found",
    "Error executing tool save: disk full",
    "Database error: no such table: jars",
    "sqlite3.OperationalError: locked",
    "MCP error -32602: Invalid arguments",
    "### Error\nElement not found",
    "❌ Failed to create the page",
    "[ERROR] quota exceeded",
    "fatal: not a git repository",
    "Could not find exact match for edit",
    "An error occurred while saving",
    "Traceback (most recent call last):",
    '{"status":400,"object":"error","code":"validation_error"}',
    '{"statusCode":404,"message":"Not found"}',
    '{"message":"Bad credentials","status":"401"}',
    '{"status":"error","reason":"locked"}',
    '{"result":"Error: no such sheet"}',
    '{"errcode":40007,"errmsg":"invalid media_id"}',
    '{"error_code":110,"error_msg":"Access token invalid","log_id":7}',
    '{"errorCode":"QUOTA","remaining":0}',
]
SUCCESSES = [
    "",
    "Successfully wrote to error.log",
    "Errors: 0",
    "No error: saved",
    "Error.md was saved",
    "Saved Error: a note",
    "Created error: E1",
    "```diff\n-Error: old\n+Error: new",
    '[{"status":"error"}]',
    '{"id":7,"status":"failed","title":"A build that failed"}',
    '{"status":200,"message":"ok"}',
    '{"code":450}',
    '{"errcode":0,"errmsg":"ok","publish_id":"1"}',
    '{"id":"SM1","error_code":30003}',
]


@pytest.mark.parametrize("text", ERRORS + SUCCESSES)
def test_the_result_of_a_write_is_recognized_as_an_error(text):
    assert looks_like_error(text, parse_json(text)) == (text in ERRORS)
