"""Which texts count as cut copies, which losses are announced, and what a diff that is too long still shows."""

from types import SimpleNamespace

import pytest
from pydantic import BaseModel

import remit
from execution.core.calls.check_fields import DIFF_FIELD, LOST_TEXT_FIELD
from execution.core.calls.signed_changes import signed_changes
from execution.core.plans.same_finding import is_same_result
from execution.intents.previews.change_results import show_changes
from execution.text.diffs.line_diff import cut_diff
from execution.text.diffs.lost_text import describe_large_loss
from tests.support.lossy_reads import fixed, prose

LONG = prose(21_951)
CONTEXT = SimpleNamespace(step="changed", key="k", results={}, settings=type("Settings", (BaseModel,), {})())


@pytest.mark.parametrize(
    ("text", "stored", "is_cut"),
    [
        pytest.param(f"{fixed(LONG)[:10_000]}[cut]", LONG, True, id="typo"),
        pytest.param(f"{LONG[:10_000]}[cut]", LONG[:10_001], True, id="one character lost"),
        pytest.param(f"{LONG[:3_000]}[cut]", LONG[:9_000], True, id="wide row"),
        pytest.param(f"{LONG[:10_000]}[cut] {prose(15_000, 2)[:-4]}", LONG, True, id="longer than before"),
        pytest.param(f"{'ab ' * 3_333}a[cut]", "ab " * 9_000, True, id="repetitive"),
        pytest.param(f"{LONG[:10_000]}[cut]", f"{LONG} [cut] more", True, id="the mark is also stored"),
        pytest.param(f"{LONG[:200]}… <21,951 characters in all>", "", True, id="copy from a status"),
        pytest.param(f"{LONG} [cut]", LONG, False, id="appended"),
        pytest.param(f"{LONG[:5_000]} [cut] {LONG[9_000:]}", LONG, False, id="marks an omission"),
        pytest.param(f"{LONG[:-3]}[cut]", LONG, False, id="last word"),
        pytest.param(f"{'A new scene begins. ' * 30}[cut]", LONG, False, id="another text"),
        pytest.param(f"{prose(3_000)} [cut]", "", False, id="new text"),
    ],
)
def test_a_cut_copy_is_told_from_a_text_that_contains_the_mark(text, stored, is_cut):
    assert remit.is_cut_copy(text, stored) is is_cut


@pytest.mark.parametrize(
    ("before", "after", "loss"),
    [
        (LONG, LONG[:10_000], "removes the last 11,951 of 21,951 characters, where a read cuts the text"),
        (LONG, LONG[:19_000], "removes 2,951 of 21,951 characters"),
        (LONG, LONG[:5_000] + LONG[7_000:], "removes 2,000 of 21,951 characters"),
        (LONG[:600], LONG[:250], "removes 350 of 600 characters"),
        (LONG, fixed(LONG)[:-300], ""),
        (LONG.replace(" ", "    "), LONG, ""),
        (LONG[:150], "Short", ""),
    ],
    ids=range(7),
)
def test_a_loss_is_measured_on_the_whole_text(before, after, loss):
    assert describe_large_loss(before, after) == loss


def test_a_loss_is_named_by_its_field_and_object_even_if_the_diff_only_counts_that_object():
    def edit(number, after):
        sides = {"before": {"parts": [{"text": LONG}]}, "after": {"parts": [{"text": after}]}}
        return remit.Change(kind="page", name=f"page {number}", action=remit.ChangeAction.CHANGE, **sides)

    edits = (edit(1, fixed(LONG)), edit(2, LONG[:19_000]))
    result = show_changes(CONTEXT, remit.ChangeList(edits[:1], all_changes=edits))
    (change,) = signed_changes([result.data]).changes
    assert change.caution == "in `parts.text` of page 2, it removes 2,951 of 21,951 characters"


def test_a_long_removal_does_not_hide_a_later_change_and_what_an_earlier_release_signed_still_counts():
    lines = [f"line {number} of the text that is stored" for number in range(4_000)]
    current, proposed = "\n".join(lines), "\n".join([*lines[3_000:-1], "a new last line"])
    result = remit.compare(CONTEXT, current, proposed)
    assert "+a new last line" in result.data[DIFF_FIELD]

    earlier_diff = cut_diff("\n".join(["--- current", "+++ proposed", *(f"-{line}" for line in lines)]), 65_536)
    signed = remit.Receipt(resource_id="changed", data={DIFF_FIELD: earlier_diff, "digest": result.data["digest"]})
    assert LOST_TEXT_FIELD in result.data
    assert is_same_result(signed, result.receipt())
    assert not is_same_result(signed, remit.compare(CONTEXT, f"{current}!", proposed).receipt())
