"""The parts of a status that depend on the kind of object. `articles` overrides them for publishing."""

import json
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Final

from execution.catalog import StatusWording
from execution.core.attempt_evidence import rests_on_ruling
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Command, SagaState, parse_params
from execution.core.decisions.stale_gates import pivot_done
from execution.core.kinds import kind_of
from execution.core.left_unknown import is_pivot_left_unknown
from execution.core.saga_outcome import CommandOutcome, StepOutcome, command_outcome, is_authors_saga
from execution.core.states import EffectClass
from execution.core.stop_here import was_stopped_here
from execution.proposal import StatusMessage
from execution.store.connection import Connection
from execution.text.phrases import phrase, step_names
from execution.text.titles import shorten_title
from execution.views.titles import SPOKEN_CHARS_MAX, command_title, quoted_title

Findings = tuple[Mapping[str, str], ...]
"""Gate findings as the journal stores them: `code`, `where` and `detail`."""


class Presenter:
    """Describes one saga in its intent's wording. It also works after the intent was removed from remit.toml."""

    past = "completed"
    """The verb for success when this process does not have the saga's definition."""
    suggests_version = False
    key_argument = "key"
    """What advice to the agent calls the argument that identifies the object."""
    revision_is_repeat = True
    """Whether a new version of an object that already succeeded must name that command in `repeat_of`."""

    correctable: frozenset[str] = frozenset()
    """The error codes that corrected arguments can fix."""

    def __init__(self, saga: SagaState, wording: StatusWording | None = None, now_ms: int | None = None) -> None:
        self.saga = saga
        self.now_ms = now_ms
        self.wording = wording

    @cached_property
    def outcome(self) -> CommandOutcome:
        """What happened to the command and its steps."""
        return command_outcome(self.saga)

    def reaches_readers(self) -> bool:
        """Whether those who read the object get what Remit has verified."""
        return True

    def lacks_steps(self) -> bool:
        """Whether the pivot of an author's own saga has succeeded, and another step is not known to stand.

        An article is published whatever becomes of its later steps. Remit cannot know that of another saga, in which
        they may be the second half of a transfer.
        """
        if was_stopped_here(self.saga):  # its pivot can have failed after the stop
            return True
        if not pivot_done(self.saga) or not self.outcome.incomplete_steps:
            return False
        return is_authors_saga(self.saga)

    def name(self) -> str:
        """Name the object at the start of a sentence."""
        root = self.saga.root
        if self.wording is None:
            return f"{root.object_id} version {root.object_version}"
        noun, version = self.wording.noun, f" (version {root.object_version})" * (root.object_version > 1)
        label = json.loads(root.params or "{}").get("plan", {}).get("key_label")
        return f"{noun[:1].upper()}{noun[1:]} {label or root.object_id}{version}"

    def titled_name(self) -> str:
        """Name the change for the agent that proposed it. This quotes the proposal, so it is not for logs or others."""
        if not self.is_named_by_title():
            return self.name()
        return quoted_title(shorten_title(command_title(self.saga), SPOKEN_CHARS_MAX))

    def is_named_by_title(self) -> bool:
        """Whether the object's key is a hash, which tells a person nothing."""
        root = self.saga.root
        plan = parse_params(root.params or "{}").get("plan", {})
        return bool(wrapped_tool_name(root.command_type) or (plan.get("title") and not plan.get("key_label")))

    def verb(self, past: str) -> str:
        """Return the verb for this command's success, given that of its definition."""
        return past

    def explain(self, code: str | None) -> str:
        """Return the intent's sentence for an error code, or an empty string."""
        return self.wording.messages.get(code or "", "") if self.wording else ""

    def rollback_note(self) -> str:
        """Return the sentence for a command whose compensation has finished."""
        return "Its preparation was undone."

    def accepted_steps(self) -> list[Command]:
        """Return the successful steps that were approved as having no lookup, or that only a ruling confirms."""
        steps = json.loads(self.saga.approvals[-1].subject).get("steps", ()) if self.saga.approvals else ()
        names = {step["name"].upper() for step in steps if not step["verified"]}
        standing = self.outcome.steps_that_are(StepOutcome.STANDING)
        return [row for row in standing if row.command_type in names or rests_on_ruling(self.saga, row)]

    def is_only_accepted(self) -> bool:
        """Whether the pivot succeeded but cannot be verified."""
        return any(row.effect_class is EffectClass.PIVOT for row in self.accepted_steps())

    def is_left_unknown(self) -> bool:
        """Whether an operator closed the review of a pivot's unknown outcome, which no lookup could settle."""
        return is_pivot_left_unknown(self.saga)

    def gaps(self) -> tuple[str, ...]:
        """Return clauses about other steps that qualify a verified success."""
        unverified = self.accepted_steps()
        ruled = [row for row in unverified if rests_on_ruling(self.saga, row)]
        groups = {
            "except for {names} (accepted, not verified)": [row for row in unverified if row not in ruled],
            "except for {names} (ruled as done, never confirmed)": ruled,
        }
        named = {template: step_names(row.command_type for row in rows) for template, rows in groups.items() if rows}
        return tuple(phrase(template, names=names) for template, names in named.items())

    def is_only_ruled(self) -> bool:
        """Whether only an operator's ruling says that the pivot took effect."""
        pivots = (row for row in self.accepted_steps() if row.effect_class is EffectClass.PIVOT)
        return any(rests_on_ruling(self.saga, row) for row in pivots)

    def caveat(self) -> str:
        """Return the clause that replaces "and verified", or an empty string."""
        return ""

    def approval_note(self) -> str:
        """Return a sentence that the user should hear before the approval, or an empty string."""
        return ""

    def special_message(self, past: str) -> StatusMessage | None:
        """Return what replaces the usual description of an unsuccessful command, if anything does."""
        return None

    def repeat_message(self) -> StatusMessage | None:
        """If an earlier command's effect may still stand, say when this one repeats it."""
        return None

    def repeat_condition(self) -> str:
        """Return `repeat_message` as text, or an empty string."""
        message = self.repeat_message()
        return message.text(self.name()) if message else ""

    def ending_findings(self, conn: Connection) -> Findings:
        """Read what `problems` needs from the journal."""
        return ()

    def problems(self, ending: Findings) -> tuple[str, ...]:
        """Describe what the proposer should correct."""
        return ()

    def warnings(self) -> tuple[str, ...]:
        """Describe where the result differs from the proposal."""
        return ()

    def page_differs(self) -> bool:
        """Whether the public page was seen to show something other than what was approved."""
        return False

    def page_verified(self) -> bool | None:
        """Whether a public page was seen to show the result. None if there is no such page."""
        return None


_REGISTERED: Final[dict[str, Callable[[], type[Presenter]]]] = {}


def register_presenter(kind: str, load: Callable[[], type[Presenter]]) -> None:
    """Describe the commands on this kind of object with the class that `load` returns."""
    _REGISTERED[kind] = load


def presenter_of(saga: SagaState, wording: StatusWording | None = None, now_ms: int | None = None) -> Presenter:
    """Return the presenter for the saga's kind of object. Raises KeyError if this process has not registered it."""
    kind = saga.root.object_kind
    presenter = _REGISTERED[kind]() if kind_of(kind).has_own_presenter else Presenter
    return presenter(saga, wording, now_ms)


def is_correctable(error_code: str | None) -> bool:
    """Whether corrected arguments can fix the error. A plan ends with its call's code, so every kind counts."""
    return any(error_code in load().correctable for load in _REGISTERED.values())
