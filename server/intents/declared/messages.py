"""What the error codes of declared steps mean, for status messages."""

from typing import Final

from adapters.upstream.calls import SCOPE_NEEDED, SIGN_IN_NEEDED

_SEE_LOG: Final = "The worker's log names it."
MESSAGES: Final = {
    "already_exists": "The system says that the object exists, but the lookup did not find this command's object.",
    "answer_too_large": "The response exceeds 8 MiB or 500,000 JSON values, so Remit did not read it.",
    "check_not_boolean": f"A check's condition was neither true nor false. {_SEE_LOG}",
    "connect_oauth_failed": "The OAuth server did not issue an access token.",
    "error_in_response": "The response's body reports an error.",
    "expression_failed": f"An expression in the intent's file got a value of the wrong type. {_SEE_LOG}",
    "invalid_base64": f"A file or binary body is not valid base64. {_SEE_LOG}",
    "lookup_field_missing": f"The lookup's `match` reads a field that the response names differently. {_SEE_LOG}",
    "lookup_incomplete": (
        "The response to the lookup says that its list is incomplete. Narrow the search or correct its paging in the "
        "intent's file."
    ),
    "lookup_items_not_a_list": "The lookup's `items` is not a list. If the system omits empty lists, append || `[]`.",
    "lookup_needs_items": (
        "The lookup returned a list. In the intent's TOML file, set the lookup's `items` to the "
        "expression that selects that list, so that `match` tests each entry."
    ),
    "lookup_page_repeated": "The lookup got the same page twice. Correct its paging parameter in the intent's file.",
    "lookup_pages_max_reached": "The lookup has too many pages. Add a filter or raise `pages_max`.",
    "lookup_partial_match": (
        "The lookup found an object with this step's key that fails the rest of `match`, so the request is not sent "
        "again. Describe such objects with the lookup's `pending` and `failed`."
    ),
    "next_page_outside_url": "The link to the lookup's next page is outside the system's URL.",
    "not_authorised": (
        "The system refused access (HTTP 403). The credentials may lack a permission, or the object may be archived or "
        "read-only. Correct that, or cancel the command."
    ),
    "redirected": "The server keeps redirecting the call. Set the system's `url` to the final one.",
    "result_id_missing": "The response lacks the ID that the step's `result` declares, so it does not prove success.",
    "result_not_json": "A value in `result` is NaN or infinite, which Remit cannot store. Leave that field out.",
    "result_too_large": "The `result` of a step or check exceeds 16 KiB. Keep fewer fields.",
    SCOPE_NEEDED: "The access token lacks an OAuth scope. For a sign-in, run `remit sign-in NAME --scope SCOPE`.",
    "setting_not_configured": f"A setting that this command needs was removed from remit.toml. {_SEE_LOG}",
    SIGN_IN_NEEDED: "The sign-in to the server is missing or has ended. An operator must run `remit sign-in`.",
    "tool_argument_missing": f"The MCP tool requires an argument that the step does not pass. {_SEE_LOG}",
    "tool_error": "The MCP tool reported an error.",
    "tool_not_found": f"The MCP server no longer has a tool that this intent calls. {_SEE_LOG}",
    "unexpected_response": "The response matches none of the outcomes that the intent declares.",
    "unsafe_value": f"A value cannot be used in a URL path, header or form. {_SEE_LOG}",
    "url_not_configured": f"A system's URL is invalid. {_SEE_LOG}",
    "url_too_long": "A request's URL exceeds 64,000 characters. Shorten the values in its path and query.",
    "user_errors": "The GraphQL mutation returned user errors.",
    "value_missing": f"A request needs a value that is missing, such as an earlier step's ID. {_SEE_LOG}",
}
