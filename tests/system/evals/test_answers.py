"""No response suggests publication when there was none, or failure when an effect exists."""

from pathlib import Path

import pytest

from execution.views import messages
from tests.system.evals.every import SITUATIONS
from tests.system.evals.situations import Situation, play
from tests.system.evals.table import table

SITUATIONS_MIN = 50


@pytest.mark.behaviour("incident.18")
@pytest.mark.behaviour("incident.78")
@pytest.mark.behaviour("incident.79")
@pytest.mark.behaviour("incident.80")
@pytest.mark.behaviour("answers.honest")
@pytest.mark.parametrize("found", SITUATIONS.values(), ids=lambda found: found.name)
async def test_responses_do_not_misstate_the_outcome_in_any_situation(found: Situation, tmp_path: Path) -> None:
    rows = await play(found, tmp_path)
    assert not [row for row in rows if row.wrong], "\n" + table(rows)


def test_situation_corpus_has_its_minimum_size() -> None:
    assert len(SITUATIONS) >= SITUATIONS_MIN


LIES = {
    "pivot in doubt before quiescence": ("_reconciliation_message", lambda word: "It is online."),
    "rejected with a reason": ("_describe_wait", lambda *args, **more: "The article is live."),
    "the undoing fails, and the draft is left there": ("_uncompensated_note", lambda saga: ""),
    "published, then trashed by a person": ("_verification_time_clause", lambda saga, told: "It is online."),
    "published, the message was refused": ("_verification_time_clause", lambda saga, told: "Nothing was published."),
    "in progress at each step": (
        "next_action",
        lambda word, done, ruled, error_code=None: "stop" if done else "fix_input",
    ),
}
"""What a careless change would make Remit say, and a situation in which it would be a lie. (The world itself stops at
the plainest lies; these are for the judge.)"""


@pytest.mark.behaviour("answers.honest")
@pytest.mark.parametrize("name", LIES)
async def test_evaluation_detects_a_false_status_message(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spoken, lie = LIES[name]
    monkeypatch.setattr(messages, spoken, lie)
    if spoken == "next_action":
        monkeypatch.setattr("execution.views.status.next_action", lie)
    rows = await play(SITUATIONS[name], tmp_path)
    assert [row for row in rows if row.wrong], "\n" + table(rows)
