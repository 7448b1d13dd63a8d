"""Tell an edit from a whole article, and check that a call has the arguments for one of them."""

from dataclasses import replace
from typing import Final

from execution.articles.ports.search import SOCIAL
from execution.core.calls.tools import BASE_PREFIX
from execution.core.events import canonical
from execution.proposal import Proposal
from server.gateway.arguments import ProposePublish
from server.gateway.errors import GatewayRefused, standard_refusal

_TEXT_CHANGES: Final = ("replacements", "prepend", "append")
_READ_FIRST: Final = (
    "To edit a post, read it with query_command_status (`post`) and send the `edit.arguments` of the result with your "
    "changes."
)


def with_edit(proposal: Proposal, arguments: ProposePublish) -> Proposal:
    """Make an edit's text changes its content, so that the size limit and erasure cover them. Raises GatewayRefused."""
    from execution.articles.publishing.planning.edit_text import CHANGES

    values = dict(proposal.arguments)
    changes = {name: value for name in _TEXT_CHANGES if (value := values.pop(name, None))}
    if not arguments.clear:
        values.pop("clear", None)
    if not (arguments.base_version or "").startswith(BASE_PREFIX):
        # A whole article removes what it omits, except for the `seo` fields.
        if changes or any(name != SOCIAL for name in arguments.clear or ()):
            raise GatewayRefused(standard_refusal("missing_argument", field="base_version", fix=_READ_FIRST))
        return replace(proposal, arguments=values)
    for name in ("tags", "categories"):
        if values.get(name) == []:  # models fill unused lists like this, so only `clear` empties one
            del values[name]
    given = {*values, *(f"seo.{key}" for key in values.get("seo", ()))}
    if both := next((name for name in arguments.clear or () if name in given), None):
        raise GatewayRefused(
            standard_refusal("invalid_argument", field="clear", fix=f"Either set `{both}` or clear it.")
        )
    if proposal.content is None and proposal.payload_ref is None:
        content = canonical(changes).encode()
        values[CHANGES] = True
        return replace(proposal, arguments=values, content=content, content_media_type="application/json")
    if changes:
        fix = "`content` replaces the whole text. Send either that, or `replacements`, `prepend` and `append`."
        raise GatewayRefused(standard_refusal("invalid_argument", field="content", fix=fix))
    return replace(proposal, arguments=values)
