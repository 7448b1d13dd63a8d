"""The Files page, where a person hands a CSV or XLSX file to an agent, as with `remit give`.

As for a picture, the browser first gets the action to sign, and then sends the file with the signature.
"""

import json

from starlette.responses import Response

from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from execution.core.principals import PERSON
from execution.policy import signed_acts
from execution.store.commands import given_files
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest, render_page
from server.console.signed_uploads import declared_hash, signed_body, signed_upload
from server.operations.access.given_files import chosen_recipient, give_file, recipients
from server.operations.access.signing import unsigned_act


async def files_page(visit: OperatorRequest) -> Response:
    """Show the form, and the files that the person has given or that their agents have."""
    at = visit.at
    agents = await recipients(at, visit.operator) if OperatorVerb.GIVE in visit.verbs else []
    found = await at.store.read(lambda conn: given_files.current(conn, at.tenant, visit.now_ms))
    sees_all = visit.viewer.sees_all
    return render_page(
        "files.html",
        visit,
        agents=agents,
        files=[
            each for each in found if sees_all or each.principal in agents or each.given_by == PERSON + visit.operator
        ],
        bytes_max=given_files.BYTES_MAX,
        kept_days=given_files.KEPT_DAYS,
    )


async def prepare_file(visit: OperatorRequest) -> dict[str, str]:
    """Return the message to sign."""
    agent = await chosen_recipient(visit.at, visit.operator, visit.request.query_params.get("to"))
    act = await unsigned_act(visit.at, visit.operator, OperatorVerb.GIVE, agent, sha256=declared_hash(visit))
    visit.session.upload = act
    return {"sign": base64url.encode(ACT_DOMAIN + signed_acts.act_statement(act))}


async def store_file(visit: OperatorRequest) -> dict[str, str]:
    """Store the file that the person signed for."""
    act = signed_upload(visit, OperatorVerb.GIVE)
    content = await signed_body(visit, json.loads(act.what)["sha256"], given_files.BYTES_MAX)
    given = await give_file(visit.at, act, visit.request.query_params.get("name", ""), content)
    visit.session.upload = None
    visit.session.told = f"The agent has {given.name}. Tell it what to do with the file."
    return {"go": "/files"}
