"""Tells the approver what a statement's rows do not show: triggers that alter them, and left-out columns."""

from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.trigger_adjustments import settable_columns, skips_row
from adapters.database.rows.changes import Unknown
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.routine_code import Reach
from adapters.database.tools import Action
from remit import RiskKind


def announce(dialect: Dialect, effect: Effect) -> None:
    """Add the effect's notes and warnings, and the columns that the write may then let triggers adjust."""
    _announce_left_out_columns(effect)
    if effect.rows:
        _announce_skipped_rows(dialect, effect)
        _announce_adjustments(dialect, effect)
        _announce_adjustments_of_unknown_rows(dialect, effect)


def _announce_left_out_columns(effect: Effect) -> None:
    table = effect.table
    withheld = (name for name, column in table.columns.items() if column.is_hidden or column.is_unreviewed)
    assigned = [name for name in withheld if name in (*effect.written, *effect.updated)]
    if names := [name for name in assigned if table.columns[name].is_masked]:
        listed = ", ".join(f"{table.label}.{name}" for name in names)
        text = f"This sets {listed}, which is masked. The agent has not seen the old value."
        effect.findings.add(RiskKind.LEFT_OUT_VALUE, text)
    if names := [name for name in assigned if not table.columns[name].is_masked]:
        listed = ", ".join(f"{table.label}.{name}" for name in names)
        effect.findings.add(
            RiskKind.LEFT_OUT_VALUE,
            f"This sets {listed}, which agents cannot read. The agent chose the new value, and no old value is shown.",
        )


def _announce_skipped_rows(dialect: Dialect, effect: Effect) -> None:
    is_deletion = effect.action == "delete"
    for trigger in effect.table.fired_by(effect.action, effect.written):
        reach = skips_row(dialect, trigger, effect.action)
        if reach is Reach.NEVER or effect.mode is Mode.UNKNOWN:
            continue
        text = (
            f"The trigger {trigger.name} on {effect.table.label} may cancel the {effect.action.upper()}, "
            "and Remit then rolls the whole call back."
        )
        if is_deletion:
            effect.findings.add(
                RiskKind.MAY_FAIL, f"{text} If the application only marks rows as deleted, propose that UPDATE."
            )
        elif reach is Reach.ALWAYS:
            effect.findings.add(RiskKind.MAY_FAIL, text)
        else:
            effect.notes.append(text)


def _announce_adjustments(dialect: Dialect, effect: Effect) -> None:
    """The write finds rows by their keys and compares them one by one, so it cannot allow this for counted rows."""
    table = effect.table
    own = [change for change in effect.changes if not change.cause and change.after is not None]
    for action, written in dict.fromkeys((change.action, change.written) for change in own):
        rows = [change.row for change in own if change.action == action]
        shown = [name for name in written if any(not isinstance(row[name], Unknown) for row in rows)]
        for trigger in table.fired_by(action, written):
            settable = settable_columns(dialect, table, trigger, action)
            names = [name for name in shown if name in settable]
            is_listed = effect.mode is Mode.LISTED and bool(table.key)
            allowed = [name for name in names if is_listed and name not in table.key]
            subject = f"The trigger {trigger.name} on {table.label}"
            if allowed:
                effect.adjusted.update(allowed)
                effect.notes.append(
                    f"{subject} may adjust {', '.join(allowed)}, so the stored value can differ from the one shown. "
                    "The result says what was stored. If the trigger keeps the old value, the call is rolled back. "
                    "If it would alter the old value too, an undo is refused."
                )
            if strict := [name for name in names if name not in allowed]:
                effect.notes.append(f"{subject} may adjust {', '.join(strict)}. If it does, the call is rolled back.")


def _announce_adjustments_of_unknown_rows(dialect: Dialect, effect: Effect) -> None:
    """The page shows no values, so what a trigger makes of them is no difference."""
    if effect.mode is not Mode.UNKNOWN or effect.action == "delete":
        return
    table = effect.table
    events: list[tuple[Action, tuple[str, ...]]] = [(effect.action, effect.written), ("update", effect.updated)]
    for action, written in events:
        for trigger in table.fired_by(action, written):
            settable = settable_columns(dialect, table, trigger, action)
            if names := [name for name in written if name in settable and name not in table.key]:
                effect.adjusted.update(names)
                effect.notes.append(f"The trigger {trigger.name} on {table.label} may adjust {', '.join(names)}.")
