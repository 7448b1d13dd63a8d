"""Tells the approver what happens to rows that the application changes while the batches run."""

from typing import Final

from adapters.database.batches.choice.previewed import guarded_columns
from adapters.database.batches.choice.retest import Retest, replaced_columns
from adapters.database.batches.feedback import Feedback
from adapters.database.batches.target import Target
from adapters.database.rows.display import joined, shortened
from adapters.database.statement.conditions import conjuncts

_CONDITION_CHARS_MAX: Final = 120
GAP_WARNING: Final = (
    "The tables have changed since an earlier preview, so Remit cannot tell which rows were edited since that one."
)
SKIPS_EDITED: Final = (
    "This call skips the rows that have changed since the earlier preview, even if they are shown here."
)


def choice_notes(target: Target, retest: Retest) -> list[str]:
    """Describe the choice and the checks that each batch makes."""
    if target.action == "insert":
        return ["The new rows are computed once, when the change starts. Later changes to their source are not copied."]
    sentences = ["No row is added after the start, and none is changed twice."]
    if not (retest.untested or retest.drops_join):
        sentences.append("A row that no longer matches when its batch comes is skipped.")
    if retest.stored:
        sentences.append(f"The new values of {joined(retest.stored)} are computed at the start too.")
    if retest.compared:
        sentences.append(f"A row is skipped if it has since been edited in: {joined(retest.compared)}.")
    if retest.previewed_family:
        sentences.append(
            "A row is skipped if it or a row that goes with it is edited between this preview and the start, "
            "or if it gains a child."
        )
    elif guarded := guarded_columns(target, retest):
        where = "" if retest.family else f" in {joined(guarded)}"
        sentences.append(f"A row that is edited{where} between this preview and the start is skipped.")
    if retest.family:
        exception = f", except in {_ignored(retest)}" if retest.ignored else ""
        sentences.append(f"A row is skipped if it has been edited since it was chosen{exception}.")
    if len(retest.family) > 1:
        sentences.append("So is one that has gained a child, or with which a cascade would delete an edited row.")
    if retest.has_all_inputs:
        tables = joined([each["table"][1] for each in retest.inputs])
        sentences.append(
            f"Earlier batches can affect the conditions, because {retest.reason}. Once someone else has written to "
            f"{tables}, a row is skipped unless it still matches just before its batch."
        )
    return [" ".join(sentences)]


def choice_warnings(feedback: Feedback, retest: Retest) -> list[str]:
    """Name what no batch can check."""
    statement = feedback.target.screened.statement
    conditions = conjuncts(statement.where)
    untested = ["the join"] if retest.drops_join else []
    untested += [f"`{shortened(str(conditions[each]), _CONDITION_CHARS_MAX)}`" for each in retest.untested]
    warnings = _unnoticed_edits(feedback, retest)
    if untested and not retest.has_all_inputs:
        warnings.append(
            f"Remit cannot test {joined(untested)} again in each batch, because {retest.reason}. "
            f"If the application makes a chosen row stop matching, that row may still be {statement.action}d."
        )
    if feedback.changes.unknown and (conditions or statement.joined or retest.compared or retest.family):
        warnings.append(
            f"Remit cannot tell what {feedback.changes.unknown} changes. "
            "If it edits chosen rows or makes them stop matching, they can be skipped, "
            "where one transaction would change them."
        )
    return warnings


def _unnoticed_edits(feedback: Feedback, retest: Retest) -> list[str]:
    """One transaction would stop at each of these."""
    target = feedback.target
    if target.action == "insert":
        return ["The rows are read again after your approval, so their values can differ from this page."]
    start = "The rows are chosen when the change starts, after your approval."
    guarded = guarded_columns(target, retest)
    if target.action == "update":
        unguarded = sorted(replaced_columns(target).difference(guarded))
        exception = f", and an edit of {joined(unguarded)} can be overwritten" if unguarded else ""
        return [f"{start} Their other values can then differ from this page{exception}."]
    warnings = [f"{start} A row that matches is deleted even if it was edited before then."]
    if guarded or retest.previewed_family:
        unread = [name for name in retest.family[0]["columns"] if name not in (*guarded, *target.table.key)]
        unnoticed = joined([*unread, *_unguarded_children(retest)])
        warnings = [f"{start} Until then, Remit does not notice changes in {unnoticed}."] if unnoticed else []
    if retest.ignored:
        warnings.append(
            f"Changes in {_ignored(retest)} do not count, at the agent's request. "
            "A row is deleted even if the application is still updating it there."
        )
    if retest.unwatched:
        warnings.append(f"Even after that, Remit may not notice new or edited rows of {joined(retest.unwatched)}.")
    deleted = dict.fromkeys([target.table, *(link.child for link in target.links if link.action == "delete")])
    columns = [
        f"{each.label}.{name}" for each in deleted for name in feedback.disturbed_columns(each) if name in each.visible
    ]
    if columns:
        warnings.append(f"An edit of {joined(columns)} is not noticed, because the batches themselves can write there.")
    return warnings


def _unguarded_children(retest: Retest) -> list[str]:
    """Return the tables and columns of a family that the reader cannot compare."""
    guarded = {tuple(each["path"]): each["columns"] for each in retest.previewed_family}
    names = []
    for member in retest.family[1:]:
        table = member["table"][1]
        columns = guarded.get(tuple(member["path"]))
        if columns is None:
            names.append(f"the rows of {table}")
        else:
            names += [f"{table}.{name}" for name in member["columns"] if name not in columns]
    return list(dict.fromkeys(names))


def _ignored(retest: Retest) -> str:
    """The approver must see every one."""
    return joined(retest.ignored, len(retest.ignored))
