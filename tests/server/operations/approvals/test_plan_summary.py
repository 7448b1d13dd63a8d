"""The sum of a plan, and the calls that it points out."""

from dataclasses import replace

import pytest

from execution.core.calls.all_changes import pack
from execution.core.calls.call_risks import SignedCall, call_risks
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import DIFF_FIELD, PreviewData
from execution.core.calls.shown_values import ON_REQUEST
from execution.core.calls.signed_changes import signed_changes
from execution.proposal import CallView
from execution.text.diffs.lost_text import describe_loss
from execution.views.results.change_lists import plan_sum
from server.operations.approvals.summaries.plan_summary import summarize_plan


def plan(*calls):
    shared = {"tool": "t", "intent": "t", "site": "default", "title": "Call", "state": "PENDING", "undo": "undoable"}
    return [previewed(position=number, **(shared | each)) for number, each in enumerate(calls, start=1)]


def previewed(warning=None, **fields):
    call = CallView(**fields)
    preview = PreviewData(changes_json=call.changes and call.changes.to_json(), warning=warning)
    signed = SignedCall(
        intent="t",
        arguments={},
        results=[preview.stored()],
        is_undo=bool(call.undoes),
        undo=call.undo,
        undo_note=call.undo_note,
    )
    return replace(call, risks=tuple(call_risks(signed)))


def move(source, destination):
    change = Change(kind="file", name=source, destination=destination, action=ChangeAction.MOVE)
    return {"changes": ChangeList((change,))}


def edit(name, old, new):
    change = Change(kind="file", name=name, action=ChangeAction.CHANGE)
    return {"changes": ChangeList((change,)), "diff": f"--- current\n+++ proposed\n@@ -1 +1 @@\n-{old}\n+{new}"}


def pointed_out(calls):
    return [call.position for each in summarize_plan(calls).highlights for call in each.calls]


MOVES = [move(f"/w/new/{number}.txt", f"/w/old/{number}.txt") for number in range(11)]
EDITS = [edit(f"/w/{number}.ini", "workers = 2", "workers = 8") for number in range(11)]


@pytest.mark.parametrize(
    ("usual", "odd"),
    [
        (MOVES, move("/w/new/x.txt", "/w/public/x.txt")),
        (MOVES, move("/w/keys/x.txt", "/w/old/x.txt")),
        (MOVES, move("/w/new/x.txt", "/w/old/x.sh")),
        (MOVES[:2], move("/w/new/x.txt", "/w/.trash/x.txt")),
        (MOVES, {"changes": None}),
        (MOVES, MOVES[0] | {"undo": "final"}),
        (EDITS, edit("/w/x.ini", "workers = 2", "workers = 0")),
        (EDITS, edit("/w/x.ini", "tls = on", "tls = off")),
    ],
)
def test_the_one_call_that_differs_is_pointed_out(usual, odd):
    assert pointed_out(plan(*usual)) == []
    assert pointed_out(plan(usual[0], odd, *usual[1:])) == [2]


def test_a_calls_risks_and_changes_parse_its_list_once(monkeypatch):
    text = ChangeList((Change(kind="row", name="1", action=ChangeAction.DELETE),)).to_json()
    parsed = []
    parse = ChangeList.from_json
    monkeypatch.setattr(ChangeList, "from_json", lambda text: parsed.append(text) or parse(text))
    call = SignedCall(intent="t", arguments={}, results=[PreviewData(changes_json=text).stored()])
    assert [risk.text for risk in call_risks(call)] == ["Deletes 1 row."]
    assert (len(call.changes.changes), parsed) == (1, [text])


def test_sorting_into_many_folders_is_not_unusual():
    assert pointed_out(plan(*(move(f"/w/new/{n}.txt", f"/w/{n}/{n}.txt") for n in range(12)))) == []


def test_many_calls_with_one_reason_do_not_hide_a_single_one():
    final = [MOVES[0] | {"undo": "final"}] * 150
    lost = final[0] | {"warning": "The file that it replaces is lost for good."}
    highlights = summarize_plan(plan(*final, lost, *final)).highlights
    assert [len(each.calls) for each in highlights] == [1, 301]


def test_calls_that_differ_only_in_a_number_start_with_the_largest():
    def cascade(rows):
        change = Change(kind="row", name="1", action=ChangeAction.CHANGE, caution=f"also unlinks {rows} of item")
        return {"changes": ChangeList((change,))}

    (highlight,) = summarize_plan(plan(cascade("1 row"), cascade("4,000 rows"), cascade("12 rows"))).highlights
    assert [call.position for call in highlight.calls] == [2, 3, 1]
    assert highlight.reasons == "Also unlinks 4,000 rows of item."


def test_values_that_can_be_put_back_are_no_risk_of_a_plan():
    summary = summarize_plan(plan(*[EDITS[0] | {"undo": "final", "undo_note": ON_REQUEST}] * 2))
    assert summary.highlights == []
    assert "on request" in summary.reversibility


def edited_rows(table, numbers, *, is_packed=True):
    """A call that shows its first row, and counts the others."""
    every = [Change(kind="row", name=f"{table} {n}", key=f"{table} {n}", action=ChangeAction.CHANGE) for n in numbers]
    rest = replace(every[0], name=f"{table}: {len(every) - 1} more rows", key="", count=len(every) - 1)
    listed = ChangeList((every[0], rest), all_count=len(every) * is_packed)
    return {"changes": listed, "packed_changes": (pack(every, str),) * is_packed}


@pytest.mark.parametrize(
    ("calls", "count"),
    [
        ([("item", range(100)), ("item", range(50, 150))], "150"),
        ([("item", range(100)), ("item", range(100, 200))], "200"),
        ([("item", (1, 2)), ("item", (3, 4)), ("item", (5, 2))], "5"),
        ([("item", range(n, n + 100)) for n in range(10)], "109"),
        ([("item", range(12_000))] * 2, "up to 23,999"),
    ],
)
def test_rows_that_several_calls_edit_count_once(calls, count):
    summary = summarize_plan(plan(*(edited_rows(*each) for each in calls)))
    assert summary.counts == f"{count.capitalize()} rows edited."
    if len(calls) == 10:
        assert [line.text for line in summary.lines] == [f"{count} rows edited"]


def test_without_all_rows_the_sum_is_a_maximum_if_the_calls_share_a_table():
    def counts(*tables):
        calls = (edited_rows(table, range(n, n + 100), is_packed=False) for n, table in enumerate(tables))
        return summarize_plan(plan(*calls)).counts

    assert (counts("item", "item"), counts("item", "shelf")) == ("Up to 200 rows edited.", "200 rows edited.")


def test_the_sum_counts_unknown_calls_and_admits_an_incomplete_list():
    rows = ChangeList((Change(kind="row", name="", action=ChangeAction.DELETE, count=9_950),), is_complete=False)
    calls = plan({"changes": rows}, {"undo": "final"})
    assert (
        plan_sum(calls) == "9,950 rows deleted, 1 call of unknown effect, and possibly more. 1 call cannot be undone."
    )


@pytest.mark.parametrize(
    ("diff", "action"),
    [
        ("--- current (missing or unreadable)\n+++ proposed\n@@ -0,0 +1 @@\n+a", "create"),
        ("--- current\n+++ proposed\n@@ -1 +1 @@\n-a\n+b", "change"),
        ("--- current\n+++ proposed\n@@ -1,2 +0,0 @@\n-a\n-b", "delete"),
    ],
)
def test_a_signed_diff_without_a_list_is_a_list_of_one(diff, action):
    assert [change.action for change in signed_changes([{DIFF_FIELD: diff}]).changes] == [action]


def test_a_loss_is_measured_in_words_so_that_a_long_line_can_be_edited():
    paragraph = " ".join(f"word{number}" for number in range(80))
    assert describe_loss(paragraph, paragraph.replace("word7 ", "other ")) == ""
    assert describe_loss(paragraph, "word1") == "removes all of its text"
    assert describe_loss("a\nb\n", "\n") == "removes all 2 lines"


def test_an_undo_points_out_what_it_destroys_with_the_loss_of_data_first():
    service = Change(kind="Service", name="web", action=ChangeAction.DELETE, caution="stops the traffic")
    claim = Change(kind="Claim", name="data", action=ChangeAction.DELETE, irreversible="Its data is deleted.")
    calls = [move("/w/a", "/w/b"), {"changes": ChangeList((service,))}, {"changes": ChangeList((claim,))}]
    first, second = summarize_plan(plan(*(each | {"undoes": "cmd", "undo": "final"} for each in calls))).highlights
    assert first.is_grave
    assert claim.irreversible in first.reasons
    assert "Stops the traffic" in second.reasons
