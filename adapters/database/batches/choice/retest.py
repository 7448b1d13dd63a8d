"""Decides what a batch evaluates again, and what is fixed when the rows are chosen.

Plain SQL reads everything before it changes anything. So a batch may evaluate only those parts of the statement that
earlier batches cannot have affected. For the others, it checks that the row is still as it was when it was chosen.
A DELETE always checks that, for the whole row and for those around it, and an UPDATE for the values that it replaces.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.batches.choice.ignored import ignored_columns
from adapters.database.batches.choice.syntax import tests_absence
from adapters.database.batches.choice.watching import Watched, Watching
from adapters.database.batches.feedback import Feedback, Reads
from adapters.database.batches.target import Target, not_in_batches
from adapters.database.rows.dialect import SEQUENCE_FUNCTIONS
from adapters.database.stale_reads.assignments import checked_columns, checked_members, computed_columns
from adapters.database.statement.clauses import Assignment
from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment

_SUMMARIZING: Final = frozenset({"group", "over", "recursive", "count", "sum", "min", "max", "avg"})
_COSTLY: Final = "each batch would have to sum up the other rows again"
_KEYWORD: Final = re.compile(
    r"select|from|where|join|on|as|and|or|not|is|null|true|false|in|like|between|case|when|then|else|end|interval"
)
_IMPLICIT_COLUMN: Final = re.compile(r"column_?\d+|key|value|ordinality")


@dataclass
class Retest:
    """How a batch tells whether a chosen row is still to be changed.

    Attributes:
        drops_join: The batch's statement lacks the joined tables.
        untested: The positions among `conjuncts` of the conditions that it lacks.
        reason: Why it lacks those, after "because".
        stored: The columns whose new values are computed when the rows are chosen.
        compared: A row is skipped if one of these columns has changed since then.
        counted: It is also skipped if more rows refer to it through one of these foreign keys, by `key_name`. Only
            the choices of release 0.7.0 have any.
        reads_other_rows: The batch's conditions do.
        family: A DELETE skips a row if one of these rows is new or edited. See `Watching`, also for `unwatched`.
        ignored: The columns, as `table.column`, that `family` lacks at the agent's request.
        inputs: The tables that the lacking parts of a DELETE read. Once someone else has written to one, a row is
            skipped unless it matches the whole statement.
        has_all_inputs: Those parts read nothing else.
        inputs_sum: The sum of the checksums in `inputs`, or None once someone else may have written there.
        replaced: The columns to which an UPDATE gives a value that does not build on their own.
        edited: A row is skipped if it has one of these checksums of `previewed`, which no row had at the preview.
        previewed_family: If other rows can refer to those of a DELETE, `edited` has the numbers of this family instead.
    """

    drops_join: bool = False
    untested: list[int] = field(default_factory=list)
    reason: str = ""
    stored: list[str] = field(default_factory=list)
    compared: list[str] = field(default_factory=list)
    counted: list[str] = field(default_factory=list)
    reads_other_rows: bool = False
    family: list[Watched] = field(default_factory=list)
    unwatched: list[str] = field(default_factory=list)
    ignored: list[str] = field(default_factory=list)
    inputs: list[Watched] = field(default_factory=list)
    has_all_inputs: bool = False
    inputs_sum: int | None = None
    replaced: list[str] = field(default_factory=list)
    previewed: Watched | None = None
    previewed_family: list[Watched] = field(default_factory=list)
    edited: list[int] = field(default_factory=list)


async def plan_retest(feedback: Feedback, ignore_changes_in: Sequence[str] = ()) -> Retest:
    """Raises Rejected if a value can neither be stored nor be left to the batch."""
    ignored = ignored_columns(feedback.target, ignore_changes_in)
    if feedback.target.action == "insert":
        return Retest(stored=list(feedback.target.written))
    return await _Planner(feedback, ignored).plan()


def replaced_columns(target: Target) -> set[str]:
    """Return the columns of an UPDATE in which it would overwrite an edit.

    That leaves out bookkeeping times, and a column that its condition pins to one value, since an edit ends the match.
    """
    dialect = target.source.dialect
    table = target.table
    statement = target.screened.statement
    with_members = {name for name, edits in checked_members(dialect, statement, table).items() if edits}
    return checked_columns(dialect, statement, table) | computed_columns(dialect, statement, table) | with_members


class _Planner:
    def __init__(self, feedback: Feedback, ignored: list[str]) -> None:
        self._feedback = feedback
        self._target = feedback.target
        self._statement = feedback.target.screened.statement
        self._retest = Retest(ignored=ignored)
        self._fixed_parts: list[Fragment] = []
        self._joined_names: set[str] = set()

    async def plan(self) -> Retest:
        statement = self._statement
        conditions = conjuncts(statement.where)
        condition_problems = [await self._condition_problem(each) for each in conditions]
        value_problems = [await self._value_problem(each.value) for each in statement.assignments]
        problems = [await self._problem(statement.joined), *condition_problems, *value_problems]
        self._retest.reason = next(filter(None, problems), "")
        if statement.joined and self._retest.reason:
            await self._drop_join()
        for position, condition in enumerate(conditions):
            if condition_problems[position] or self._needs_dropped_join(condition):
                self._retest.untested.append(position)
                self._fixed_parts.append(condition)
        pairs = zip(statement.assignments, value_problems, strict=True)
        self._store([each for each, problem in pairs if problem or self._needs_dropped_join(each.value)])
        self._retest.reads_other_rows = bool((await self._reads(statement.joined, statement.where)).tables)
        if self._target.action == "delete":
            await self._watch_deletion()
        else:
            await self._watch_fixed_parts()
        return self._retest

    def _uses_ctes(self, text: Fragment) -> bool:
        ctes = self._statement.ctes
        queries = ctes[2 if ctes.at(1) == "recursive" else 1 :].split()
        return any(query.tokens[0].text in text.names for query in queries)

    async def _reads(self, *parts: Fragment) -> Reads:
        if any(map(self._uses_ctes, parts)):
            return await self._feedback.reads(self._statement.ctes, *parts)
        return await self._feedback.reads(*parts)

    async def _problem(self, text: Fragment) -> str:
        return self._feedback.problem(await self._reads(text))

    async def _condition_problem(self, condition: Fragment) -> str:
        feedback = self._feedback
        reads = await self._reads(condition)
        if tests_absence(condition) and not reads.definitions and not self._uses_ctes(condition):
            reads.tables = [
                table for table in reads.tables if any(each.action != "delete" for each in feedback.events_in(table))
            ]
        return feedback.problem(reads)

    async def _value_problem(self, value: Fragment) -> str:
        statement = self._statement
        if value.is_constant:
            return ""
        if problem := await self._problem(value):
            return problem
        trigger = self._feedback.changes.unknown
        if trigger and (await self._reads(value, statement.joined)).tables:
            return f"Remit cannot tell what {trigger} changes"
        is_summary = not _SUMMARIZING.isdisjoint(statement.ctes.words | statement.joined.words)
        if is_summary and (self._uses_ctes(value) or self._names_other_tables(value, await self._names_in_join())):
            return _COSTLY
        return ""

    async def _names_in_join(self) -> set[str]:
        """Return every name that may stand for a joined table or for one of its columns."""
        statement = self._statement
        if not statement.joined:
            return set()
        tables = (await self._reads(statement.joined)).tables
        names = {self._target.source.dialect.name(name) for table in tables for name in table.columns}
        names.update(filter(_IMPLICIT_COLUMN.fullmatch, statement.text.names))
        return names | statement.joined.names | statement.ctes.names

    async def _drop_join(self) -> None:
        self._retest.drops_join = True
        self._fixed_parts.append(self._statement.joined)
        self._joined_names = await self._names_in_join()

    def _needs_dropped_join(self, text: Fragment) -> bool:
        return self._names_other_tables(text, self._joined_names)

    def _names_other_tables(self, text: Fragment, names: set[str]) -> bool:
        target = self._target
        for index, token in enumerate(text.tokens):
            if not token.is_name or token.text not in names or _KEYWORD.fullmatch(text.at(index)):
                continue
            if text.at(index - 1) == "." or text.at(index + 1) == "(":
                continue
            if text.at(index + 1) == ".":
                is_own = token.text == (self._statement.alias or self._statement.table)
            else:
                is_own = target.source.dialect.column(target.table, token.text) is not None
            if not is_own:
                return True
        return False

    def _store(self, needed: list[Assignment]) -> None:
        if not needed:
            return
        assignments = self._statement.assignments
        assigned = {each.column for each in assignments}
        # On MySQL a value can use a column that the statement has just assigned, but not in a join with stored values.
        dependent = [each for each in assignments if each.value.names & (assigned - {each.column})]
        names = {each.column for each in (*needed, *dependent)}
        for assignment in (each for each in assignments if each.column in names):
            if assignment.part or assignment.value.calls & SEQUENCE_FUNCTIONS:
                raise not_in_batches(
                    f"The value of {assignment.column} must be computed beforehand, because {self._retest.reason}. "
                    "Assign the whole column, and use no sequence."
                )
            self._fixed_parts.append(assignment.value)
        self._retest.stored = [name for name in self._target.written if self._target.source.dialect.name(name) in names]

    async def _watch_fixed_parts(self) -> None:
        """Choose the signs that a row has changed. None of them may be something that earlier batches change."""
        table = self._target.table
        reads = await self._reads(*self._fixed_parts)
        replaced = replaced_columns(self._target) - set(self._feedback.disturbed_columns(table))
        self._retest.replaced = [name for name in table.visible if name in replaced]
        relevant = {*reads.columns, *self._retest.stored, *replaced}
        if reads.unreadable or (reads.definitions and table in reads.tables):
            relevant = set(table.columns)
        relevant -= {*table.key, *self._feedback.disturbed_columns(table)}
        self._retest.compared = [name for name in table.visible if name in relevant]

    async def _watch_deletion(self) -> None:
        retest = self._retest
        watching = Watching(self._feedback, retest.ignored)
        await watching.follow()
        retest.family = watching.family
        retest.unwatched = sorted(watching.unwatched)
        reads = await self._reads(*self._fixed_parts)
        tables = [table for table in dict.fromkeys(reads.tables) if table.kind != "view"]
        retest.inputs = watching.inputs(tables)
        disturbed = {
            name for table in (self._target.table, *tables) for name in self._feedback.disturbed_columns(table)
        }
        if not reads.definitions:
            named = self._statement.text.names
            disturbed = {
                name for name in disturbed if self._target.source.dialect.name(name) in named or name in reads.columns
            }
        retest.has_all_inputs = 0 < len(tables) == len(retest.inputs) and not (reads.unreadable or disturbed)
