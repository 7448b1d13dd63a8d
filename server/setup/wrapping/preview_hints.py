"""Tells an operator how the calls on a page could get a preview. The hints are neither signed nor sent to agents."""

import shlex
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from execution.core.calls.changes import ChangeList
from execution.core.calls.signed_changes import UNKNOWN, signed_changes
from execution.views.results.change_lists import changes_of
from server.configuration.isolation import isolated_home
from server.configuration.loader import Config, ConfigError
from server.intents.loading import parse_server, server_text
from server.operations.approvals.all_changes import signed_results
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen

if TYPE_CHECKING:
    from server.setup.wrapping.pairing.hints import PreviewHint

_HINTS_MAX: Final = 5


def preview_hints(config: Config, shown: RequestScreen) -> list[PreviewHint]:
    """Return a hint for each wrapped tool that the request calls without a preview. This reads the servers' files."""
    hints = []
    for intent, changes in dict(_calls_without_diff(shown)).items():
        if hint := _hint(config, intent, changes):
            hints.append(replace(hint, command=_in_home(hint.command, config)))
        if len(hints) == _HINTS_MAX:
            break
    return hints


def _calls_without_diff(shown: RequestScreen) -> Iterator[tuple[str, ChangeList]]:
    root = shown.saga.root
    if isinstance(shown, PlanApprovalScreen):
        for call in shown.group.calls:
            if not (call.diff or call.undoes):
                yield call.intent.removeprefix("propose_"), changes_of(call)
    elif isinstance(shown, CustomApprovalScreen) and not (shown.signed_diffs() or root.is_undo):
        is_harmless = all(step.get("harmless") for step in shown.subject["steps"])
        if not is_harmless:
            yield root.command_type, signed_changes(signed_results(shown))


def _hint(config: Config, intent: str, changes: ChangeList) -> PreviewHint | None:
    server, _, tool = intent.lower().partition(".")
    text = _file_text(config, server) if tool else None
    if text is None:
        return None
    from server.setup.wrapping.pairing.hints import hint_for  # it loads much of setup

    # A pair that could not read its object lists a change with a caution and without a name.
    read_has_failed = changes != UNKNOWN and any(each.caution and not each.name for each in changes.changes)
    return hint_for(text, tool, read_has_failed=read_has_failed)


def _file_text(config: Config, server: str) -> str | None:
    """A file that was removed or is being edited must not keep the page from opening."""
    section = config.settings.intent.get(server)
    if section is None or not section.file:
        return None
    path = config.path(section.file)
    try:
        text = server_text(config, server, path)
        if text is not None:
            parse_server(text, path)
    except ConfigError:
        return None
    return text


def _in_home(command: str, config: Config) -> str:
    if isolation := isolated_home(config.home):
        return isolation.as_typed(command)
    return f"{command} --home {shlex.quote(str(config.home))}"
