"""Rewrites Remit's messages as plain text, for released programs. Pages format the parts of a phrase instead."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

from markupsafe import Markup

from execution.proposal import CommandView
from execution.text._phrases import StepName, join_phrases
from execution.views.review_case import ReviewCase
from server._repair.review_answers import without_step_name
from server.console._layout.wording import format_zoned_time, render_untrusted, step_label

_STEP: Final = re.compile(r"\b[A-Z]+(?:_[A-Z]+)+\b")
_TIME: Final = re.compile(r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:Z|[+-]\d\d:\d\d\[[^\]]+\])")
_CLI_HINT: Final = re.compile(r": `remit review ls`|; see `remit why \w+`")
"""References to commands that show what the page already shows."""


def format_message(text: str, view: CommandView | None = None) -> Markup:
    """Format the step names and timestamps in one of Remit's messages. Pass `view` if it may quote a proposal."""
    steps = {each.name for each in view.steps} if view else set(_STEP.findall(text))
    if view and view.error_code:  # an agent needs the code in this sentence, and a person finds it in the timeline
        cause = "" if view.messages else f" ({view.error_code.replace('_', ' ')})"
        text = text.replace(f"was refused with {view.error_code},", f"was refused{cause},")
    named = _STEP.sub(lambda found: f"“{step_label(found[0])}”" if found[0] in steps else found[0], text)
    with suppress(ValueError):  # quoted text can look like a timestamp
        named = _TIME.sub(lambda found: format_zoned_time(found[0]), named)
    return render_untrusted(_CLI_HINT.sub("", named))


def name_the_call(case: ReviewCase, text: str) -> str:
    """Replace the internal name of the reviewed step."""
    name = case.saga.member(case.review.command_id).command_type
    pieces = re.split(rf"\b({re.escape(name)})\b", text)
    parts = [StepName(piece) if piece == name else piece for piece in pieces]
    return without_step_name(case, join_phrases(parts, ""))
