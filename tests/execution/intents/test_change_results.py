"""A list of changes as the result of a check."""

from types import SimpleNamespace

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import CHANGES_FIELD, DIFF_FIELD, OUTLOOK_FIELD
from execution.intents.previews.change_results import show_changes, stored_changes

CONTEXT = SimpleNamespace(key="k", step="changed", settings=None)


def rows(count, last="paid"):
    states = ["paid"] * (count - 1) + [last]
    changes = (
        Change(
            kind="row",
            name=f"order {number}",
            action=ChangeAction.CHANGE,
            before={"id": number, "state": "open"},
            after={"id": number, "state": state},
        )
        for number, state in enumerate(states)
    )
    return ChangeList(tuple(changes))


def test_a_field_diff_has_only_the_fields_that_differ():
    diff = show_changes(CONTEXT, rows(1)).data[DIFF_FIELD]
    assert diff.split("\n")[2:] == ["@@ change row order 0 @@", '-state: "open"', '+state: "paid"']


def test_many_changes_are_counted_and_all_are_covered():
    data = show_changes(CONTEXT, rows(10_000)).data
    assert sum(change.count for change in ChangeList.from_json(data[CHANGES_FIELD]).changes) == 10_000
    assert "9,950 more" in data[DIFF_FIELD]
    assert len(str(data)) < 20_000
    assert show_changes(CONTEXT, rows(10_000, last="void")).data != data


def test_an_irreversible_change_beyond_the_sample_is_kept():
    lost = Change(kind="row", name="log 1", action=ChangeAction.DELETE, irreversible="The table has no key.")
    data = show_changes(CONTEXT, ChangeList((*rows(60).changes, lost))).data
    assert ChangeList.from_json(data[CHANGES_FIELD]).changes[-1].irreversible == lost.irreversible
    assert "final" in data[OUTLOOK_FIELD]


def test_secrets_are_masked_in_names_and_notes():
    secret = "hunter2-Hunter2"
    change = Change(kind="row", name=secret, action=ChangeAction.CREATE, after={"password": secret})
    assert secret not in stored_changes(ChangeList((change,), notes=(secret,)), [secret])
