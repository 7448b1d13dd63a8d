"""The /categories and /tags endpoints of the sandbox site, modelled on WP_REST_Terms_Controller."""

from html import escape, unescape

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.accounts import Account, RestError, require_permission
from server.simulation.sandbox.content import slugify
from server.simulation.sandbox.rest import (
    invalid_parameter_error,
    json_response,
    page_of,
    parse_body_fields,
    parse_text_field,
)
from server.simulation.sandbox.state import SandboxState, StoredTerm
from server.simulation.sandbox.wire import Request, Response


def list_terms(state: SandboxState, taxonomy: str, request: Request) -> Response:
    """Return one page of the terms that match `search`, `slug` and `include`."""
    query = request.query
    found = [
        term
        for term in state.terms(taxonomy)
        if query.get("search", "").casefold() in escape(term.name, quote=False).casefold()
        and (not query.get("slug") or term.slug in map(slugify, query["slug"].split(",")))
        and (not query.get("include") or str(term.term_id) in query["include"].split(","))
    ]
    return json_response(200, [_term_json(term) for term in page_of(found, request)])


def create_term(state: SandboxState, taxonomy: str, request: Request, account: Account | None) -> Response:
    """Create a term, unless its parent already has one with that name."""
    require_permission(
        account, "manage_terms" if taxonomy == "categories" else "edit_posts", "rest_cannot_create", "not allowed"
    )
    fields = parse_body_fields(request)
    name, parent = unescape(parse_text_field(fields, "name", "")), fields.get("parent", 0)
    if not isinstance(parent, int):
        raise invalid_parameter_error("parent")
    for term in state.terms(taxonomy):
        if (term.name.lower(), term.parent) == (name.lower(), parent):
            raise RestError(400, "term_exists", "A term with the name provided already exists.", term_id=term.term_id)
    with state.transaction():
        return json_response(201, _term_json(state.add_term(taxonomy, name, slugify(name), parent)))


def _term_json(term: StoredTerm) -> JsonValue:
    name = escape(term.name, quote=False)
    row: dict[str, JsonValue] = {"id": term.term_id, "name": name, "slug": term.slug, "taxonomy": term.taxonomy}
    return {**row, "parent": term.parent} if term.taxonomy == "categories" else row
