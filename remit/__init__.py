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
The preview of an undo shows a person what someone has changed with `report_edit` and `report_reference`.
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
    from adapters.http.network import NetworkSettings, Proxy
    from adapters.http.responses import NoReply, Reply, UnreadableResponse, parse_object
    from adapters.http.system import HttpSystem
    from adapters.site_settings import SiteSettings
    from execution.core.calls.batches import Progress
    from execution.core.calls.changes import Change, ChangeAction, ChangeList, DecimalText, Headline
    from execution.core.calls.choices import Choice
    from execution.core.calls.findings import Finding
    from execution.core.calls.footprint import FieldUse, Footprint
    from execution.core.calls.refusals import CREDENTIAL_MASK
    from execution.core.calls.risk_kinds import RiskKind
    from execution.core.calls.wording import WordedChange, WordedItem
    from execution.core.calls.written_values import WrittenValue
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
    from execution.core.plans.readiness import Readiness, ReadinessState, Startup
    from execution.core.plans.undo_notes import report_edit, report_reference
    from execution.core.quiescence import Bounds
    from execution.core.request import Prepared
    from execution.core.retry import RetryPolicy
    from execution.core.stale_reads.replacements import AgentRead, ReadHistory, ReadVerdict, ReplacedValue, Replacements
    from execution.intents.connectors.definition import (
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
    from execution.intents.connectors.export import Export
    from execution.intents.connectors.given_files import GivenFile, GivenFiles
    from execution.intents.connectors.login_backoff import LoginBackoff
    from execution.intents.model import (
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
    from execution.intents.previews.compare import compare
    from execution.secrets.credentials import find_secrets, mask_credentials
    from execution.secrets.names import SECRET_KEYWORD, is_secret_name, may_name_secret
    from execution.secrets.secrecy import Judgment, Secrecy, judge_setting, judge_values
    from execution.store.drivers.libpq import libpq_parameters
    from execution.text.diffs.cut_text import is_cut_copy
    from execution.text.diffs.matcher import FastMatcher
    from execution.text.plurals import plural
    from execution.text.sizes import format_size

__all__ = [
    "CREDENTIAL_MASK",
    "SECRET_KEYWORD",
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
    "Choice",
    "Compensation",
    "Conflict",
    "Connector",
    "Context",
    "DecimalText",
    "DefinitionError",
    "Done",
    "Effect",
    "ErrorCode",
    "Export",
    "Fact",
    "Failed",
    "FailureClass",
    "FastMatcher",
    "FieldUse",
    "FileError",
    "Finding",
    "Followed",
    "Footprint",
    "Foreign",
    "GivenFile",
    "GivenFiles",
    "Headline",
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
    "ReadHistory",
    "ReadVerdict",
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
    "SiteSettings",
    "Startup",
    "Step",
    "Unavailable",
    "Undo",
    "Unprepared",
    "UnreadableResponse",
    "Unsent",
    "WordedChange",
    "WordedItem",
    "Write",
    "WrittenValue",
    "client_tls_context",
    "compare",
    "find_secrets",
    "format_size",
    "is_cut_copy",
    "is_secret_name",
    "judge_setting",
    "judge_values",
    "libpq_parameters",
    "mask_credentials",
    "may_name_secret",
    "parse_object",
    "plural",
    "read_text",
    "report_edit",
    "report_progress",
    "report_reference",
    "timed_request",
]
_MODULES = (
    "_remit.error_codes",
    "execution.intents.model",
    "execution.core.outcomes",
    "execution.core.quiescence",
    "execution.core.request",
    "execution.core.retry",
    "execution.intents.previews.compare",
    "execution.intents.connectors.definition",
    "execution.core.calls.changes",
    "execution.core.calls.wording",
    "execution.core.calls.findings",
    "execution.core.calls.choices",
    "execution.core.calls.written_values",
    "execution.core.plans.readiness",
    "execution.secrets.credentials",
    "execution.secrets.secrecy",
    "execution.secrets.names",
    "execution.intents.connectors.login_backoff",
    "execution.text.diffs.cut_text",
    "execution.text.diffs.matcher",
    "execution.text.plurals",
    "execution.text.sizes",
    "_remit.files",
    "_remit.progress",
    "_remit.tls",
    "adapters.http.responses",
    "adapters.http.network",
    "adapters.http.system",
    "execution.store.drivers.libpq",
    "execution.core.calls.footprint",
    "execution.core.stale_reads.replacements",
    "execution.core.plans.undo_notes",
    "adapters.site_settings",
    "execution.intents.connectors.export",
    "execution.intents.connectors.given_files",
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
