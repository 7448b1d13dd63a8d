"""Pins the exact text that operators sign.

Workers rebuild it from the journal to verify signatures, so any change would invalidate existing ones.
"""

import json
from dataclasses import replace
from typing import Any

import pytest

from execution.core.command import Approval, Review
from execution.core.states import ApprovalState, ReviewKind, Verdict
from execution.policy import signed_acts
from execution.policy.approvers import approval_statement

ASKED = Review(
    review_id="rev_1",
    root_id="cmd_1",
    command_id="cmd_2",
    kind=ReviewKind.DUPLICATE,
    facts='{"code":"duplicates","extra":[{"id":"7","version":"a"}]}',
    verdicts="continue,compensate",
    opened_at_ms=1000,
    owner="operators",
    closed_by="operator:olivia",
    reason="one is enough",
    answered_at_ms=2000,
)
QUESTION = "dd40aa975bd367abad6737592d11a3de50ba79918c64bce425c20a96c0de2516"
TO_APPROVE = Approval(
    approval_id="apr_1",
    root_id="cmd_1",
    command_id="cmd_3",
    content_hash="c0",
    request_digest="d0",
    subject="{}",
    state=ApprovalState.PENDING,
    requested_at_ms=1000,
    expires_at_ms=3000,
)


@pytest.mark.behaviour("upgrade.finishes")
@pytest.mark.parametrize(
    ("verdict", "more"),
    [(Verdict.CONTINUE, {}), (Verdict.COMPENSATE, {"removes": [{"id": "7", "version": "a"}]})],
)
def test_signed_ruling_text_is_stable_across_releases(verdict: Verdict, more: dict[str, Any]) -> None:
    what = {"question": QUESTION, "reason": "one is enough", **more, "verdict": verdict.value}
    said = {"act_id": "rev_1", "at_ms": 2000, "by": "operator:olivia", "subject": "rev_1", "verb": "review rule"}
    said["what"] = json.dumps(what, separators=(",", ":"))
    signed = signed_acts.act_statement(signed_acts.recorded_ruling(replace(ASKED, verdict=verdict)))
    assert signed.decode() == json.dumps(said, separators=(",", ":"))


@pytest.mark.behaviour("upgrade.finishes")
def test_signed_approval_text_is_stable_across_releases() -> None:
    assert approval_statement(TO_APPROVE, "operator:olivia") == (
        b'{"approval_id":"apr_1","approver":"operator:olivia","command_id":"cmd_1","content_hash":"c0",'
        b'"expires_at_ms":3000,"request_digest":"d0"}'
    )
