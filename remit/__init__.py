"""Remit's public API, for putting your own systems behind approvals and crash-safe sagas.

Example::

    intent = remit.Intent(
        "ticket",
        summary="Open a support ticket",
        arguments=Ticket,
        key="alert_id",
        steps=[remit.Step("open", open_ticket, lookup=find_ticket)],
    )

Start with `Intent` and `Step`, and test with `remit.testing.Harness`. `Prepared`, `Bounds` and the outcome types are
for adapters that manage their own connections. A `Connector` gives a whole system reads, previews and undo.
It can send its requests with `HttpSystem`, read files with `read_text`, and hide secrets with `mask_credentials`.
The preview of an undo shows a person what someone has changed with `report_edit`.
Slow code keeps running with `timed_request` and `report_progress`. `libpq_parameters` prepares a PostgreSQL login.
Names load on first use, because every Remit process imports this file.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from _remit import shadowing as _shadowing

if TYPE_CHECKING:
    from _remit.error_codes import ErrorCode
    from _remit.files import FileError, read_text
    from _remit.progress import report_progress, timed_request
    from _remit.tls import client_tls_context
    from adapters.transport.http import HttpSystem
    from adapters.transport.network import NetworkSettings, Proxy
    from adapters.transport.responses import NoReply, Reply, UnreadableResponse, parse_object
    from execution.api._connectors.definition import (
        Batch,
        Call,
        Connector,
        Done,
        Fact,
        Followed,
        Incomplete,
        Preview,
        Read,
        Undo,
        Write,
    )
    from execution.api._connectors.login_backoff import LoginBackoff
    from execution.api._previews.compare import compare
    from execution.api._secrets.credentials import CREDENTIAL_MASK, find_secrets, mask_credentials
    from execution.api._secrets.names import may_name_secret
    from execution.api._secrets.secrecy import Judgment, Secrecy, is_secret_name, judge_setting, judge_values
    from execution.api.model import (
        Check,
        Compensation,
        Conflict,
        Context,
        DefinitionError,
        Effect,
        InProgress,
        Intent,
        Loop,
        Rejected,
        Result,
        Saga,
        Secret,
        Step,
        Unavailable,
    )
    from execution.core._calls.batches import Progress
    from execution.core._calls.changes import Change, ChangeAction, ChangeList, DecimalText
    from execution.core._calls.findings import Finding
    from execution.core._calls.footprint import FieldUse, Footprint
    from execution.core._calls.risk_kinds import RiskKind
    from execution.core._calls.written_values import WrittenValue
    from execution.core._plans.readiness import Readiness, ReadinessState, Startup
    from execution.core._plans.undo_notes import report_edit
    from execution.core._stale_reads.replacements import AgentRead, ReplacedValue, Replacements
    from execution.core.outcomes import (
        Absent,
        CannotTell,
        Failed,
        FailureClass,
        Foreign,
        Landed,
        Lost,
        Pending,
        Present,
        Receipt,
        Refused,
        Unprepared,
        Unsent,
    )
    from execution.core.quiescence import Bounds
    from execution.core.request import Prepared
    from execution.core.retry import RetryPolicy
    from execution.store._drivers.libpq import libpq_parameters
    from execution.text._cut_text import is_cut_copy

__all__ = [
    "CREDENTIAL_MASK",
    "Absent",
    "AgentRead",
    "Batch",
    "Bounds",
    "Call",
    "CannotTell",
    "Change",
    "ChangeAction",
    "ChangeList",
    "Check",
    "Compensation",
    "Conflict",
    "Connector",
    "Context",
    "DecimalText",
    "DefinitionError",
    "Done",
    "Effect",
    "ErrorCode",
    "Fact",
    "Failed",
    "FailureClass",
    "FieldUse",
    "FileError",
    "Finding",
    "Followed",
    "Footprint",
    "Foreign",
    "HttpSystem",
    "InProgress",
    "Incomplete",
    "Intent",
    "Judgment",
    "Landed",
    "LoginBackoff",
    "Loop",
    "Lost",
    "NetworkSettings",
    "NoReply",
    "Pending",
    "Prepared",
    "Present",
    "Preview",
    "Progress",
    "Proxy",
    "Read",
    "Readiness",
    "ReadinessState",
    "Receipt",
    "Refused",
    "Rejected",
    "ReplacedValue",
    "Replacements",
    "Reply",
    "Result",
    "RetryPolicy",
    "RiskKind",
    "Saga",
    "Secrecy",
    "Secret",
    "Startup",
    "Step",
    "Unavailable",
    "Undo",
    "Unprepared",
    "UnreadableResponse",
    "Unsent",
    "Write",
    "WrittenValue",
    "client_tls_context",
    "compare",
    "find_secrets",
    "is_cut_copy",
    "is_secret_name",
    "judge_setting",
    "judge_values",
    "libpq_parameters",
    "mask_credentials",
    "may_name_secret",
    "parse_object",
    "read_text",
    "report_edit",
    "report_progress",
    "timed_request",
]
_MODULES = (
    "_remit.error_codes",
    "execution.api.model",
    "execution.core.outcomes",
    "execution.core.quiescence",
    "execution.core.request",
    "execution.core.retry",
    "execution.api._previews.compare",
    "execution.api._connectors.definition",
    "execution.core._calls.changes",
    "execution.core._calls.findings",
    "execution.core._calls.written_values",
    "execution.core._plans.readiness",
    "execution.api._secrets.credentials",
    "execution.api._secrets.secrecy",
    "execution.api._secrets.names",
    "execution.api._connectors.login_backoff",
    "execution.text._cut_text",
    "_remit.files",
    "_remit.progress",
    "_remit.tls",
    "adapters.transport.responses",
    "adapters.transport.network",
    "adapters.transport.http",
    "execution.store._drivers.libpq",
    "execution.core._calls.footprint",
    "execution.core._stale_reads.replacements",
    "execution.core._plans.undo_notes",
)

if not TYPE_CHECKING:  # a visible __getattr__ would make type checkers accept misspelled names

    def __getattr__(name):
        if name not in __all__:
            raise AttributeError(f"module 'remit' has no attribute {name!r}")
        modules = (import_module(_shadowing.own_name(module)) for module in _MODULES)
        globals()[name] = value = next(getattr(module, name) for module in modules if hasattr(module, name))
        return value


def __dir__() -> list[str]:
    return list(__all__)
