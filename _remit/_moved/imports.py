"""Public definitions that a released module imported and no longer does, by that module.

A program may have imported them from there, so each is still provided on first use.
"""

from collections.abc import Mapping
from typing import Final

FORMER_IMPORTS: Final[Mapping[str, tuple[str, ...]]] = {
    "adapters.upstream.mcp_client": ("server.intents.declared.http_client:SystemCredentials",),
    "execution.admission.intake": (
        "execution.admission.history:ObjectHistory",
        "execution.admission.history:load_object_history",
        "execution.admission.history:load_object_state",
        "execution.admission.new_saga:ARTIFACT",
        "execution.admission.new_saga:admission_unit",
        "execution.admission.new_saga:build_grant",
        "execution.admission.new_saga:new_saga",
        "execution.admission.new_saga:sealed_saga",
        "execution.admission.precedence:next_version",
        "execution.core.events:FactType",
        "execution.core.identity:BusinessKey",
        "execution.core.identity:differing_arguments",
        "execution.core.identity:generation_suffix",
        "execution.core.identity:workflow_id",
        "execution.core.states:AttemptSettlement",
        "execution.core.unit_of_work:UnitOfWork",
        "execution.store.errors:LocksHeld",
        "execution.store.locking:admission_locks",
        "execution.store.units:apply_unit",
    ),
    "execution.store.readers": ("execution.store.engine:read_snapshot", "execution.store.engine:reader_engine"),
    "execution.store.registry": ("execution.core.states:EffectClass",),
    "execution.views.deadline": ("execution.policy.signed_acts:REAUTHORIZE",),
    "server.admin.approval_rules": ("execution.policy.approval_rules:ADD",),
    "server.agent_api.tools": ("server.agent_api.results:untrusted_fields",),
    "server.console.pages": (
        "execution.views.review_case:VerdictOption",
        "server.admin.approval_rules:list_rules",
        "server.console.pending:load_pending_work",
        "server.jobs.outages:current_outages",
    ),
    "server.console.pending": (
        "execution.proposal:CommandView",
        "execution.store.pending:APPROVAL",
        "execution.store.pending:ApprovalFilter",
        "execution.store.pending:PendingGroup",
        "server.installation:Installation",
    ),
    "server.intents.declared.http_client": (
        "adapters.transport.http:HttpSystem",
        "adapters.transport.responses:NoReply",
        "adapters.transport.responses:Reply",
        "execution.core.outcomes:WriteOutcome",
        "execution.core.quiescence:Bounds",
        "execution.core.request:Prepared",
        "server.intents.declared.runtime:DeclaredRequest",
    ),
    "server.intents.declared.outcomes": (
        "adapters.transport.responses:Reply",
        "adapters.transport.responses:rate_limit_reset_s",
    ),
    "server.intents.declared.runtime": (
        "adapters.transport.responses:NoReply",
        "adapters.transport.responses:Reply",
        "execution.core.outcomes:WriteOutcome",
        "execution.core.request:Prepared",
    ),
    "server.intents.declared.systems": (
        "adapters.transport.responses:NoReply",
        "execution.core.outcomes:Lost",
        "execution.core.outcomes:Unprepared",
        "server.intents.declared.runtime:RequestSender",
    ),
    "server.processes": ("server.app:open_installation",),
}
