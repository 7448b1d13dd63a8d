"""The page and the download of a file that an agent has exported."""

import logging

from starlette.responses import Response

from execution.text.sizes import format_size
from server.console.rendering import OperatorRequest, render_page
from server.operations.history.exports import export_content, find_export

log = logging.getLogger("remit.console")


async def export_page(visit: OperatorRequest) -> Response:
    """Show what the file holds and where it came from."""
    export = await find_export(visit.at, visit.request.path_params["read_id"], visit.viewer)
    return render_page("export.html", visit, export=export, size=format_size(export.summary.size))


async def export_download(visit: OperatorRequest) -> Response:
    """Serve the file."""
    export = await find_export(visit.at, visit.request.path_params["read_id"], visit.viewer)
    content = await export_content(visit.at, export)
    log.info("%s downloaded the export %s", visit.session.operator, export.read["command_id"])
    headers = {"Content-Disposition": f'attachment; filename="{export.name}"'}
    return Response(content, media_type="text/csv", headers=headers)
