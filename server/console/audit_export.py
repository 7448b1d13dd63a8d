"""The History page's download of who read, proposed, approved and changed what."""

from starlette.responses import Response

from server.console.history import QUERY_CHARS_MAX
from server.console.rendering import OperatorRequest
from server.operations.access.agent_names import resolve_person_or_agent
from server.operations.history.audit.export import audit_csv
from server.operations.history.audit.query import AuditQuery


async def history_csv(visit: OperatorRequest) -> Response:
    """Serve what `remit history --csv` prints, limited to what the person may see."""
    given = visit.request.query_params
    texts = {name: given.get(name, "").strip()[:QUERY_CHARS_MAX] for name in ("since", "until", "person", "name")}
    texts["person"] = await resolve_person_or_agent(visit.at, texts["person"])
    content = await audit_csv(visit.at, AuditQuery.parse(visit.now_ms, **texts), visit.viewer)
    headers = {"Content-Disposition": 'attachment; filename="history.csv"'}
    return Response(content, media_type="text/csv", headers=headers)
