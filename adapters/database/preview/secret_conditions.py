"""Lets a write choose its rows by a secret that the agent already has, as when it revokes a leaked token.

The preview never evaluates such a condition, so its result is the same for a right and a wrong guess. The rows count as
unknown, which no rule approves. Only the write, after a person's approval, shows whether any row matches.
"""

from dataclasses import replace
from typing import Final

from adapters.database.preview.screening import Screened
from adapters.database.rows.source import RowSource
from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment

_ANY_CONDITION: Final = "((SELECT 1) = 1)"
"""A planner could drop the conditions beside a constant, together with their privilege checks."""
_VALUES_MAX: Final = 20


def without_secret_conditions(source: RowSource, screened: Screened) -> tuple[Screened, str]:
    """Return the statement without its comparisons of secret columns with strings, and why its rows are unknown.

    The reason is empty if it has no such comparison. The rest of the statement must pass the usual checks.
    """
    statement = screened.statement
    if statement.action == "insert" or statement.joined or statement.ctes:
        return screened, ""
    compared = [(test, name) for test in conjuncts(statement.where) if (name := _secret_column(source, screened, test))]
    if not compared:
        return screened, ""
    rest = source.dialect.parse(statement.text.substituting((test, _ANY_CONDITION) for test, _ in compared))
    reason = (
        f"it compares {screened.table.label}.{compared[0][1]}, which agents cannot read, with a value that the agent "
        "gave. The result will tell the agent whether that value is right"
    )
    return replace(screened, statement=rest), reason


def _secret_column(source: RowSource, screened: Screened, test: Fragment) -> str:
    """Return the column of `token = '…'` or `token IN ('…')` if it is secret, and otherwise an empty string."""
    table = screened.table
    if test.at(1) == "." and test.tokens[0].text in (screened.statement.alias, screened.statement.table):
        test = test[2:]
    if test.at(1) == "=":
        values = [test[2:]]
    elif test.at(1) == "in" and (listed := test[2:].inside()):
        values = listed.split()
    else:
        return ""
    if len(values) > _VALUES_MAX or not all(len(each) == 1 and each.tokens[0].kind == "string" for each in values):
        return ""
    column = source.dialect.column(table, test.tokens[0].text) if test.tokens[0].is_name else None
    if column is None or column.is_masked:
        return ""
    settings = source.session.settings
    name = (table.schema, table.name, column.name)
    # What the operator chose to leave out stays closed to conditions too.
    was_found_by_setup = settings.leaves_out(*name) and not settings.reason_for(*name).startswith("chosen")
    is_unreviewed = column.is_unreviewed and not column.is_derived  # the search for probes judges a derived one
    return column.name if settings.allows(*name) and (is_unreviewed or was_found_by_setup) else ""
