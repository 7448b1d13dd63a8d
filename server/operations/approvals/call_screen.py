"""What the approver of a single call is shown: its arguments, previews, steps and risks."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import asdict, dataclass
from functools import cached_property
from typing import Any, Final

from execution.core.calls.attachments import MEDIA
from execution.core.calls.call_risks import CHECK_WARNINGS, SignedCall, call_risks
from execution.core.calls.changes import ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.choices import Choice, choices_in
from execution.core.calls.member_order import MEMBER_ORDER
from execution.core.calls.requests import FORMER_PLACE
from execution.core.calls.risk_kinds import Lists, Risk, RiskKind, risks_of_kind
from execution.core.calls.shown_values import is_on_request
from execution.core.calls.tools import wrapped_tool_name
from execution.core.plans.groups import Reversibility
from execution.core.plans.same_finding import has_only_own_fields
from execution.engine.gates import approval_subject
from execution.text.invisible_chars import escape_invisible
from server.gateway.results import format_time
from server.operations.approvals.argument_layout import (
    ArgumentBlock,
    argument_blocks,
    check_heading,
    shows_replaced_text,
)
from server.operations.approvals.fields import exact_rows, fact_rows
from server.operations.approvals.lookalikes import lookalike_warnings
from server.operations.approvals.pictures import ShownPicture
from server.operations.approvals.request import RequestScreen
from server.operations.approvals.step_text import step_summary, step_text
from server.operations.approvals.unknown_outcomes import unknown_outcome_risks

_LISTED_DIFF_CHARS_MAX: Final = 2_000


@dataclass(frozen=True, kw_only=True)
class CustomApprovalScreen(RequestScreen):
    """The request of a custom intent. Values are shown as JSON, so that empty ones and their types are visible."""

    @property
    def slug(self) -> str:
        """A wrapped tool's name, or the object's ID without the hash that some keys need."""
        root = self.saga.root
        readable = re.sub(r"(^key)?--[0-9a-f]{24}$", "", root.object_id) or root.object_kind
        return wrapped_tool_name(root.command_type) or readable

    def document(self) -> dict[str, Any]:
        recent = [
            {
                "command_id": each.command_id,
                "title": each.title,
                "state": each.state,
                "at": format_time(each.created_at_ms),
            }
            for each in self.recent
        ]
        document: dict[str, Any] = RequestScreen.document(self) | {"recent_calls": recent}
        if choices := self.choices():
            document["choices"] = list(map(asdict, choices))
        if order := approval_subject(self.approval).get(MEMBER_ORDER):  # the content's hash covers it
            document["subject"] = {**document["subject"], MEMBER_ORDER: order}
        return document

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diffs that checks made. They are signed, so they are never shortened here."""
        return [line for diff in self.signed_diffs() for line in diff.split("\n")]

    def _previews(self) -> list[PreviewData]:
        return self._signed_call.previews

    def listed_changes(self) -> ChangeList:
        """Return the signed list of changes, with its context."""
        return self._signed_call.changes

    def choices(self) -> list[Choice]:
        return list(choices_in(self._signed_call.results))

    def signed_diffs(self) -> list[str]:
        """Return each check's unified diff."""
        return [str(each.diff) for each in self._previews() if each.diff]

    def possible_losses(self) -> list[str]:
        """Return the checks' warnings about what the write may destroy unseen."""
        return [risk.text for risk in self._signed_risks() if risk.kind in CHECK_WARNINGS]

    def _signed_risks(self) -> list[Risk]:
        return call_risks(self._signed_call)

    @cached_property
    def _signed_call(self) -> SignedCall:
        """A list's row and a page each ask for its parts several times, so it is parsed once."""
        return SignedCall(
            intent=self.saga.root.command_type,
            arguments=self.subject.get("arguments"),
            results=[result["data"] for result in self.subject["facts"].values()],
            is_undo=self.saga.root.is_undo,
            undeclared=self.undeclared,
            undo=self.undo_outlook.kind if self.undo_outlook else "",
            undo_note=self.undo_outlook.note if self.undo_outlook else "",
        )

    def can_be_outdated(self) -> bool:
        """Whether it shows a diff that a worker can compare with the present value."""
        return bool(self.signed_diffs())

    @property
    def arguments(self) -> Mapping[str, Any]:
        """The arguments, without the envelope of a wrapped tool."""
        arguments: Mapping[str, Any] = self.subject["arguments"]
        is_wrapped = wrapped_tool_name(self.saga.root.command_type) and arguments.keys() == {"arguments"}
        return arguments["arguments"] if is_wrapped else arguments

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the pictures among the arguments."""
        names = self.subject.get(MEDIA, {}).get("pictures", ())
        given = {name: source for name in names if (source := self.arguments.get(name))}
        for name in self.subject.get(MEDIA, {}).get("illustrated", ()):
            from execution.text.picture_sources import stored_sources

            sources = stored_sources(self.arguments.get(name) or "")
            given |= {f"{name}, picture {number}": source for number, source in enumerate(sources, start=1)}
        return tuple(
            ShownPicture(source=source, url="", alt=name, sha256=source.rpartition("/")[2], use="as an argument")
            for name, source in given.items()
        )

    def html_arguments(self) -> list[str]:
        """Return the values of the arguments that are declared as HTML."""
        names = self.subject.get(MEDIA, {}).get("html", ())
        return [str(html) for name in names if (html := self.arguments.get(name))]

    def articles_read(self) -> list[str]:
        """Return the references of the HTML that checks have read."""
        return [each.article_ref for each in self._previews() if each.article_ref]

    def missing_diff_note(self) -> str:
        """See `missing_diff_note`."""
        return self._missing_diff_note

    @cached_property
    def _missing_diff_note(self) -> str:
        own = [each for each in self._previews() if has_only_own_fields(each.stored())]
        is_described = any(each.context_switch_id is None for each in own) or bool(self.articles_read())
        is_harmless = all(step.get("harmless") for step in self.subject["steps"])
        if self.signed_diffs() or is_described or is_harmless or self.saga.root.is_undo:
            return ""
        return missing_diff_note(self.arguments)

    def hides_content(self, listing: Lists) -> bool:
        if listing is Lists.INBOX:  # it judges the size of a call's layout
            return False
        if self.held_after or self.proposed or self.pictures():
            return True
        return sum(map(len, self.signed_diffs())) > _LISTED_DIFF_CHARS_MAX

    def blocks(self) -> list[ArgumentBlock]:
        """Return `sections` laid out for a screen that shows only this request."""
        others = (ArgumentBlock(heading, rows) for heading, rows in self.sections().items() if heading != "Arguments")
        return [*argument_blocks(self.arguments), *others]

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        return fact_rows(self.subject, {*without, "arguments", "facts", "steps", "nested_sagas", MEDIA})

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        return dict(self._sections)

    @cached_property
    def _sections(self) -> dict[str, list[tuple[str, str]]]:
        found = {"Arguments": list(exact_rows(self.subject["arguments"]))}
        for check, result in self.subject["facts"].items():
            if PreviewData.of(result["data"]).diff is not None or has_only_own_fields(result["data"]):
                continue
            result = {**result, "data": {name: each for name, each in result["data"].items() if name[:6] != "remit_"}}
            # A declared check repeats these fields in `data`, and without an ID it uses its own name.
            shown = {"id": check, **result["data"], "data": result["data"]}
            identity = {name: value for name, value in result.items() if value and value != shown.get(name)}
            found[check_heading(check)] = [*exact_rows(identity), *exact_rows(result["data"])]
        has_undo = self.can_be_undone or any(_is_undoable(result["data"]) for result in self.subject["facts"].values())
        steps = [{**step, "summary": step_summary(step, self.arguments)} for step in self.subject["steps"]]
        found["Steps"] = [(step["name"], step_text(step, has_undo=has_undo)) for step in steps]
        if note := _undo_on_request(self.subject["facts"]):
            found["Steps"] = [(step["name"], f"{step['summary']} ({step['system']}). {note}") for step in steps]
        for saga in self.subject.get("nested_sagas", ()):
            found[f"Nested saga {saga['name']}"] = fact_rows(saga, ("name",))
        return found

    def risks(self) -> list[Risk]:
        risks = self._advised_risks()
        for risk in self._signed_risks():
            if risk.kind is RiskKind.UNKNOWN_EFFECT:  # the arguments or the steps of a single call may tell enough
                risks += risks_of_kind(risk.kind, [self.missing_diff_note()])
            else:
                risks.append(risk)
        return [*risks, *self._risks_of_history(), *argument_risks(self.subject["arguments"], self.arguments)]

    def _risks_of_history(self) -> Iterator[Risk]:
        earlier = self.saga.root.repeat_of
        never_ran = {each.command_id for each in self.recent if each.answers.executed == "no" and not each.repeat_of}
        if self.repeated_steps:
            steps = ", ".join(name.lower() for name in self.repeated_steps)
            yield Risk(RiskKind.REPEAT, f"It repeats a stopped command. These steps run a second time: {steps}.")
        elif earlier and earlier not in never_ran:
            yield Risk(RiskKind.REPEAT, f"Every step runs again, even if it succeeded in {earlier}.")
        if FORMER_PLACE in self.subject:
            yield Risk(RiskKind.REPEAT, self.subject[FORMER_PLACE], own_heading="May have been done already")
        if self.same_values:
            yield Risk(RiskKind.SAME_VALUES, self.same_values)
        yield from unknown_outcome_risks(each for each in self.recent if each.command_id not in self.with_other_keys)


def argument_risks(signed: Mapping[str, Any], shown: Mapping[str, Any]) -> list[Risk]:
    """Return the risks of characters in a call's arguments. `shown` lacks the envelope of a wrapped tool."""
    hidden = [f"in {name}" for name, text in exact_rows(signed) if escape_invisible(text) != text]
    return [*risks_of_kind(RiskKind.INVISIBLE, hidden), *risks_of_kind(RiskKind.LOOKALIKE, lookalike_warnings(shown))]


def missing_diff_note(arguments: Mapping[str, Any]) -> str:
    """For a call without a diff, say that its effect is unknown. A name does not tell whether a tool destroys data."""
    if shows_replaced_text(arguments):
        return ""
    return "Remit cannot show what this replaces or deletes, if anything, and does not check for other people's edits."


def _is_undoable(data: Mapping[str, Any]) -> bool:
    return PreviewData.of(data).outlook.get("kind") == Reversibility.UNDOABLE


def _undo_on_request(results: Mapping[str, Any]) -> str:
    """Return the note of a call that counts as final, if its earlier values can still be put back."""
    notes = (PreviewData.of(each["data"]).outlook.get("note", "") for each in results.values())
    return next(filter(is_on_request, notes), "")
