"""The two forms of an agent's page. Each prepares an action, which the person then signs like any other."""

import json
from collections.abc import Mapping
from urllib.parse import urlencode

from capabilities.resources import AGENT_PREFIX
from capabilities.revocation import RevocationKind, RevocationScope
from execution.core.principals import PERSON
from execution.store.commands.acts import OperatorAct
from execution.views.stops.change_requests import NO_REASON
from server.configuration.roles import OperatorVerb
from server.console.agents.access import revocation_key_of, visible_agent
from server.console.agents.selection import agent_path, read_selection, selection_fields
from server.console.rendering import OperatorRequest
from server.operations.access.signing import recording_act, unsigned_act
from server.operations.approvals.approvals import explain_refusals
from server.operations.repair.agent_work import NothingToUndo, fields_to_sign, find_work


async def request_stop(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Prepare the agent's revocation, and return the path of the page that signs it."""
    subject = revocation_key_of(visit, await visible_agent(visit))
    reason = form.get("reason", "").strip() or NO_REASON
    act = await unsigned_act(visit.at, visit.operator, OperatorVerb.REVOKE, subject, reason=reason)
    visit.session.store_unsigned_act(act)
    return f"/sign/{act.act_id}"


async def submit_stop(visit: OperatorRequest, act: OperatorAct) -> str:
    """Revoke the agent as `remit revoke agent` does, and return to its page."""
    agent = agent_named_by(act)
    scope = RevocationScope(tenant=visit.at.tenant, kind=RevocationKind.AGENT, value=agent)
    async with recording_act(visit.at, act), explain_refusals():
        result = await visit.at.operations().revoke(scope, operator=act.by, reason=json.loads(act.what)["reason"])
    visit.session.told = "The agent is stopped."
    if result.stopped or result.past_pivot:
        visit.session.told += " Its unfinished changes are being rolled back, where that is still possible."
    return agent_path(agent)


async def request_work_undo(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Prepare the request to undo the selected work, and return the path of the page that signs it."""
    agent = await visible_agent(visit)
    selection = await read_selection(visit, agent, form)
    try:
        work = await find_work(visit.at, selection, operator=PERSON + visit.operator)
    except NothingToUndo as error:
        if not error.stays:
            raise
        return f"{agent_path(agent)}?{urlencode(selection_fields(selection))}&stays#stays"
    act = await unsigned_act(visit.at, visit.operator, OperatorVerb.UNDO, agent, **fields_to_sign(work))
    visit.session.store_unsigned_act(act)
    return f"/sign/{act.act_id}"


def agent_named_by(act: OperatorAct) -> str:
    """Return the principal if one of these forms prepared the action, and otherwise an empty string."""
    if act.verb == OperatorVerb.REVOKE:
        return act.subject.removeprefix(f"revoked:{RevocationKind.AGENT.value}:")
    return act.subject if act.verb == OperatorVerb.UNDO and act.subject.startswith(AGENT_PREFIX) else ""
