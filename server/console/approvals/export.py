"""Downloads of who approved what."""

import asyncio
import json

from starlette.responses import Response

from server.console.rendering import OperatorRequest
from server.operations.history.approval_export import approval_rows, as_csv


async def approvals_csv(visit: OperatorRequest) -> Response:
    """Serve the rows of `remit approvals --csv`."""
    return _download_response(
        "approvals.csv", "text/csv", await asyncio.to_thread(as_csv, await approval_rows(visit.at, viewer=visit.viewer))
    )


async def approvals_json(visit: OperatorRequest) -> Response:
    """Serve the rows of `remit approvals --json`."""
    content = await asyncio.to_thread(json.dumps, {"approvals": await approval_rows(visit.at, viewer=visit.viewer)})
    return _download_response("approvals.json", "application/json", content.encode())


def _download_response(name: str, media_type: str, content: bytes) -> Response:
    return Response(content, media_type=media_type, headers={"Content-Disposition": f'attachment; filename="{name}"'})
