"""Renders templates and serves static files.

All template output is escaped and has its hidden characters made visible. The `shown` filter also highlights them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from execution.articles.status.kept_drafts import was_left_in_place
from execution.articles.status.objects import ArticleState
from execution.core.calls.list_summary import is_irregularity
from execution.core.calls.signed_changes import is_exception
from execution.core.command import Command
from execution.core.person import agent_with_person, person_of, requester_of, undo_requester_of
from execution.core.plans.step_runs import kind_label
from execution.intents.previews.compare import is_unpredicted
from execution.policy.permissions import Action
from execution.text.invisible_chars import escape_invisible
from execution.text.phrases import Remark, added_step_label, step_label
from execution.text.plurals import count_of
from execution.text.timestamps import format_duration
from execution.views.causes import explain_transport_error
from execution.views.ending import ending_of
from execution.views.stops.change_requests import NO_REASON
from execution.views.summary import shown_error
from server.configuration.roles import OperatorVerb, verbs_of
from server.console.layout import terminal_steps, times, wording
from server.console.layout.call_tables import with_tables
from server.console.layout.subjects import headed_subjects
from server.console.sessions import ConsoleSession
from server.endpoints.http_guard import json_response
from server.operations.approvals.argument_layout import CHECK_HEADING, check_heading
from server.operations.approvals.call_summary import summarize_call
from server.operations.approvals.run_time import latest_run_time_ms
from server.operations.approvals.stored_wording import says_no_rule_exists, without_rule_options
from server.operations.history.event_text import event_summary
from server.operations.repair.review_answers import ruling_label
from server.permissions.approving import remaining_approvers, unconfirmed_signers
from server.permissions.operators import available_operators
from server.permissions.policy import refusal_of
from server.permissions.terminal import uses_terminal
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation

HERE: Final = Path(__file__).parent
KINDS: Final[Mapping[str, str]] = {
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
}
FILES: Final = frozenset(file.name for file in (HERE / "static").iterdir() if file.suffix in KINDS)


@dataclass(frozen=True, slots=True, kw_only=True)
class OperatorRequest:
    """A logged-in operator's request. `left_s` is the session's remaining time.

    `active` is false for an automatic refresh. `waiting` is the number of items in the operator's inbox.
    """

    at: Installation
    session: ConsoleSession
    request: Request
    left_s: float
    active: bool = True
    waiting: int = 0

    @property
    def operator(self) -> str:
        """The operator's name."""
        return self.session.operator

    @property
    def viewer(self) -> Viewer:
        """What the operator may see."""
        return Viewer.named(self.at.config, self.operator)

    @property
    def verbs(self) -> frozenset[OperatorVerb]:
        """The actions that the operator's roles allow."""
        return verbs_of(self.at.config.settings.operator[self.operator].roles)

    @property
    def can_sign_approvals(self) -> bool:
        """False after a login with a key file, if only the person's passkey may approve."""
        return self.session.passkey is not None or self.at.config.settings.operator[self.operator].key_approves

    @property
    def uses_terminal(self) -> bool:
        """Whether the operator is shown commands."""
        return uses_terminal(self.at.config.settings, self.operator)

    @property
    def administrators(self) -> str:
        """Whom to ask for a step in the terminal, in words."""
        return terminal_steps.whom_to_ask(self.at.config.settings)

    def people_who_may(self, verb: str) -> tuple[str, ...]:
        """Return whom to ask for an `OperatorVerb`."""
        return available_operators(self.at.config.settings, OperatorVerb(verb))

    def refusal(self, action: str, root: Command) -> str | None:
        """Return why the operator may not take this `Action` on the command, or None."""
        return refusal_of(self.at.config.settings, self.operator, Action(action), root)

    @property
    def now_ms(self) -> int:
        """The current time."""
        return self.at.clock.now_ms()


class RenderedPage(HTMLResponse):
    """The output of a template, as opposed to the HTML of an article."""


def render_page(template: str, visit: OperatorRequest | None, status: int = 200, /, **values: Any) -> Response:
    """Render a page. `visit` is None before login."""
    page = _TEMPLATES.get_template(template).render(visit=visit, **values)
    if visit is not None:
        page = terminal_steps.resolve_terminal_steps(page, visit.at.config.settings, visit.operator)
    return RenderedPage(page, status)


async def serve_static(request: Request) -> Response:
    """Serve one of the files in `FILES`."""
    name = request.path_params["name"]
    if name not in FILES:
        return json_response(404, {"error": "not_found"})
    content = (HERE / "static" / name).read_bytes()
    return Response(content, media_type=KINDS[Path(name).suffix])


def _escape_template_value(value: object) -> object:
    """Make hidden characters visible in every template value."""
    return escape_invisible(value, keep="\n\t") if isinstance(value, str) and not isinstance(value, Markup) else value


_TEMPLATES: Final = Environment(
    loader=FileSystemLoader(HERE / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    finalize=_escape_template_value,
)
_TEMPLATES.filters |= {
    "shown": wording.render_untrusted,
    "with_tables": with_tables,
    "call_summary": summarize_call,
    "check_heading": check_heading,
    "moment": times.render_moment,
    "age": format_duration,
    "said": wording.state_label,
    "tone": wording.state_css_class,
    "step": step_label,
    "added_step": added_step_label,
    "told": times.render_message,
    "advice": times.render_advice,
    "notice": times.render_notice,
    "clock": times.render_timestamp,
    "ago": wording.format_time_ago,
    "kind": wording.review_kind_title,
    "kind_label": kind_label,
    "review_title": wording.review_title,
    "time": wording.render_time,
    "json": wording.format_json,
    "with_line_breaks": wording.with_line_breaks,
    "is_unpredicted": is_unpredicted,
    "coded": times.render_warning,
    "restriction": wording.restriction_headline,
    "who": wording.display_name,
    "count_of": count_of,
    "took": wording.format_short_duration,
}
_TEMPLATES.tests["check_heading"] = lambda heading: heading.startswith(CHECK_HEADING)
_TEMPLATES.tests["remark"] = lambda text: isinstance(text, Remark)
_TEMPLATES.globals |= {
    "was_left_in_place": was_left_in_place,
    "ArticleState": ArticleState,
    "headed_subjects": headed_subjects,
    "is_exception": is_exception,
    "is_irregularity": is_irregularity,
    "without_rule_options": without_rule_options,
    "says_no_rule_exists": says_no_rule_exists,
    "state": wording.state_badge,
    "result": wording.result_badge,
    "call_state": wording.call_badge,
    "ending_of": ending_of,
    "shown_error": shown_error,
    "ruling_label": ruling_label,
    "link": wording.render_link,
    "outdated_codes": wording.OUTDATED_CODES,
    "no_reason": NO_REASON,
    "rejections": wording.REJECTIONS,
    "explain": explain_transport_error,
    "gist": event_summary,
    "latest_run_time_ms": latest_run_time_ms,
    "person_of": person_of,
    "remaining_approvers": remaining_approvers,
    "unconfirmed_signers": unconfirmed_signers,
    "requester_of": requester_of,
    "undo_requester_of": undo_requester_of,
    "agent_with_person": agent_with_person,
}
