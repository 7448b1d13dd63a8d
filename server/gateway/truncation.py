"""Limits a status to about 400 tokens when concise and about 4,000 when detailed.

Parts are dropped in a fixed order, least important first, and the result says so. IDs, the state, `live`, `done` and
the next action always stay. So do problems, their fix and warnings, which `results` limits separately, and the
sentences that report a failure.
"""

import re
from collections.abc import Callable
from typing import Any, Final

from server.gateway.results import CONCISE_CHARS_MAX, CommandStatus, keep_failures, shorten, to_compact_json

DETAILED_CHARS_MAX: Final = 16_000
_NOTICES: Final = dict.fromkeys(("problems", "fix", "warnings"))
_COUNT: Final = re.compile(r"and (\d+) more")
_STEP_LISTS: Final = 3
"""The first concise shortenings only abbreviate lists of steps. Nothing else makes room for problems and warnings."""


def fit_to_size_limit(answer: CommandStatus, *, detailed: bool) -> CommandStatus:
    """Leave out the least important parts, in a fixed order, until the answer fits, and say so."""
    if answer.note:
        without_note = _shortened(answer.model_copy(update={"note": None}), detailed=detailed)
        return _with_note_if_room(without_note, answer.note, detailed=detailed)
    return _shortened(answer, detailed=detailed)


def _shortened(answer: CommandStatus, *, detailed: bool) -> CommandStatus:
    shortenings, chars_max = (_DETAILED, DETAILED_CHARS_MAX) if detailed else (_CONCISE, CONCISE_CHARS_MAX)
    for number, step in enumerate(shortenings):
        measured = answer if not detailed and number < _STEP_LISTS else answer.model_copy(update=_NOTICES)
        if len(to_compact_json(measured)) <= chars_max:
            break
        said = answer.truncated or "shortened; ask with detail=detailed for the rest"
        answer = step(answer).model_copy(update={"truncated": said})
    return answer


def _with_note_if_room(answer: CommandStatus, note: str, *, detailed: bool) -> CommandStatus:
    """Only the lists of steps make room for it. A long status needs its own sentences more than general advice."""
    fitted = _shortened(answer.model_copy(update={"note": note}), detailed=detailed)
    dispensable: dict[str, Any] = {"note": True, "truncated": True, "answers": {"remaining", "succeeded"}}
    has_room = fitted.model_dump(exclude=dispensable) == answer.model_dump(exclude=dispensable)
    return fitted if has_room else answer


def _first_and_count(names: list[str]) -> list[str]:
    return names if len(names) <= 1 else [names[0], f"and {len(names) - 1} more"]


def _main_and_count(answer: CommandStatus, names: list[str]) -> list[str]:
    """Keep the step that makes the change and the added steps, because they say what has happened."""
    main = [name for name in names if name in answer.main_steps]
    if not main:
        return _first_and_count(names)
    return names if main == names else [*main, f"and {len(names) - len(main)} more"]


def _shorten_main_steps(answer: CommandStatus) -> CommandStatus:
    """Reduce what `_main_and_count` has left to one name."""

    def first_and_total(names: list[str]) -> list[str]:
        counted = _COUNT.fullmatch(names[-1]) if names else None
        if counted is None:
            return _first_and_count(names)
        return [names[0], f"and {len(names) - 2 + int(counted[1])} more"]

    answers = answer.answers
    return _with_answers(
        answer, remaining=first_and_total(answers.remaining), succeeded=first_and_total(answers.succeeded)
    )


def _with_answers(answer: CommandStatus, **changes: Any) -> CommandStatus:
    return answer.model_copy(update={"answers": answer.answers.model_copy(update=changes)})


def _shorten_answer_texts(answer: CommandStatus) -> CommandStatus:
    short = {
        name: value[:80]
        for name in ("executed", "retry_safe", "compensation", "human")
        if (value := getattr(answer.answers, name)) is not None
    }
    return _with_answers(answer, **short)


def _shorten_wait_texts(answer: CommandStatus) -> CommandStatus:
    """Shorten rejection reasons and wait descriptions, and drop long URLs."""
    waiting, approval = answer.waiting_for, answer.approval
    why = approval.why_manual and shorten(approval.why_manual, 120)
    changes: dict[str, Any] = {
        "approval": approval.model_copy(
            update={"rejection": (approval.rejection or "")[:60] or None, "why_manual": why}
        ),
        "url": answer.url if len(answer.url or "") <= 120 else None,
        "external_version": None,
        "publish_at_local": None,
    }
    if waiting is not None:
        changes["waiting_for"] = waiting.model_copy(update={"what": waiting.what[:60]})
    return answer.model_copy(update=changes)


def _shorten_message(answer: CommandStatus) -> CommandStatus:
    return answer.model_copy(update={"say_to_user": keep_failures(shorten(answer.say_to_user, 160), answer.failures)})


Shortening = Callable[[CommandStatus], CommandStatus]

_DETAILED: Final[tuple[Shortening, ...]] = (
    lambda answer: _with_answers(answer, remaining=_first_and_count(answer.answers.remaining)),
    lambda answer: _with_answers(answer, succeeded=_first_and_count(answer.answers.succeeded)),
    lambda answer: _with_answers(answer, unknown=_first_and_count(answer.answers.unknown)),
    _shorten_answer_texts,
    _shorten_wait_texts,
    lambda answer: answer.model_copy(update={"reviews": None}),
)
_CONCISE: Final[tuple[Shortening, ...]] = (
    lambda answer: _with_answers(answer, remaining=_main_and_count(answer, answer.answers.remaining)),
    lambda answer: _with_answers(answer, succeeded=_main_and_count(answer, answer.answers.succeeded)),
    lambda answer: answer.model_copy(update={"steps": answer.steps[:3]}),
    _shorten_answer_texts,
    lambda answer: answer.model_copy(update={"steps": answer.steps[:1]}),
    lambda answer: _with_answers(answer, unknown=_first_and_count(answer.answers.unknown)),
    _shorten_wait_texts,
    _shorten_main_steps,
    _shorten_message,
    lambda answer: _with_answers(answer, human=None if answer.waiting_for else answer.answers.human),
    lambda answer: answer.model_copy(update={"steps": []}),
    lambda answer: answer.model_copy(update={"idempotency_key": answer.idempotency_key[:120]}),
    lambda answer: answer.model_copy(update={"publish_at": None, "to_repeat": None}),
)
