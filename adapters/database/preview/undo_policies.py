"""The row security conditions that an undo must meet, and the changes of its write on which they depend."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from adapters.database.preview.undo_triggers import Event
from adapters.database.rows.catalog import Table
from adapters.database.rows.display import joined
from adapters.database.tools import Action


@dataclass
class PolicyReads:
    """What a condition reads besides its row.

    Attributes:
        direct: The tables in its own subqueries.
        indirect: Those behind functions, views and other tables' policies.
        names: Every name in all that code, in lower case.
    """

    direct: set[Table] = field(default_factory=set)
    indirect: set[Table] = field(default_factory=set)
    names: set[str] = field(default_factory=set)

    @property
    def tables(self) -> set[Table]:
        """Both kinds."""
        return self.direct | self.indirect

    def taken_away(self, events: Iterable[Event]) -> list[Event]:
        """Return the events that delete rows which it reads, or change their values."""
        roots = {table.root for table in self.tables}
        return [
            (table, action, written)
            for table, action, written in events
            if table.root in roots
            and (action == "delete" or (action == "update" and not self.names.isdisjoint(map(str.lower, written))))
        ]


def undo_conditions(table: Table, action: Action) -> list[tuple[str, bool]]:
    """Return the conditions for reversing an action, each with whether it is for the rows as they were before it."""
    for_old_rows = {"delete": ["insert"], "update": ["updated"], "insert": []}[action]
    for_new_rows = {"delete": [], "update": ["select", "update"], "insert": ["select", "delete"]}[action]
    if action == "insert" and table.can_lock:
        for_new_rows.append("update")
    tests = []
    for commands, is_for_old_rows in ((for_old_rows, True), (for_new_rows, False)):
        conditions = {table.policies.get(command, "true") for command in commands} - {"true"}
        if conditions:
            tests.append((" AND ".join(f"({each})" for each in sorted(conditions)), is_for_old_rows))
    return tests


def still_in_effect(table: Table, action: Action, events: Collection[Event], *, is_for_old_rows: bool) -> list[Event]:
    """Return the events of a statement that its undo may not have reversed yet when it comes to this one."""
    if action == "update" and is_for_old_rows:  # a reference is put back after the deleted rows
        return [event for event in events if event[1] != "delete"]
    deleted = {each for each, done, _ in events if done == "delete"}
    parents: set[Table] = set()
    children = {table} if action == "delete" else set()
    while children:
        keys = {key for child in children for key in child.references if key.parent != key.child}
        children = {each for each in deleted - parents if not keys.isdisjoint(each.referenced_by)}
        parents |= children
    if table in parents:  # one statement fills all the tables of a cycle
        parents.clear()
    return [event for event in events if not (event[0] in parents and event[1] == "delete")]


def dependency(table: Table, needed: Iterable[Table]) -> str:
    """Return the sentence for the approver."""
    labels = joined(sorted({each.label for each in needed}))
    return f"Row security on {table.label} depends on rows of {labels} that the undo would not have restored yet."
