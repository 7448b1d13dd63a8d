"""Finds the columns in which a statement would overwrite an edit."""

from functools import partial
from typing import Final

from sqlglot import exp
from sqlglot.errors import SqlglotError

from adapters.database.preview.bookkeeping import bookkeeping_columns
from adapters.database.preview.clock import reads_clock
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.conditions import equalities, selecting_columns
from adapters.database.stale_reads.fallbacks import always_uses
from adapters.database.stale_reads.member_edits import Edits, MemberEdits
from adapters.database.stale_reads.written import Selection, Words, is_small, words_of
from adapters.database.statement.clauses import Assignment, OnConflict, Statement
from adapters.database.statement.syntax import Node, name_of, parse, sql_of
from adapters.database.statement.text import tokenize
from remit import Rejected

_QUERY_WORDS: Final = frozenset({"select", "table"})
_BEFORE_VALUE: Final = ("=", "==", "like", "ilike", "(", ",")


def checked_columns(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    """Return those that it sets to constants, or for a DELETE all of them.

    That leaves out bookkeeping times, and columns whose present value the statement itself tests.
    """
    conflict = statement.conflict or OnConflict()
    if statement.action == "delete":
        names = deleted_columns(table)
    else:
        assignments = (*statement.assignments, *conflict.assignments)
        supplied = (each for each in assignments if _is_supplied(dialect, statement, table, each))
        names = {column.name for each in supplied if (column := dialect.column(table, each.column))}
    return names - _exempt_columns(dialect, statement, table)


def computed_columns(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    """Return those that it computes from other columns or rows, whatever they hold. It leaves out the same ones."""
    conflict = statement.conflict or OnConflict()
    assignments = (*statement.assignments, *conflict.assignments)
    unsupplied = (each for each in assignments if not _is_supplied(dialect, statement, table, each))
    computed = (each for each in unsupplied if not _builds_on_column(dialect, statement, each))
    names = {column.name for each in computed if (column := dialect.column(table, each.column))}
    return names and names - _exempt_columns(dialect, statement, table)


def fallback_columns(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    """Return those of `computed_columns` that some rows may keep, as in `coalesce(given, title)`."""
    conflict = statement.conflict or OnConflict()
    named = (each for each in (*statement.assignments, *conflict.assignments) if _names_column(dialect, each))
    names = {column.name for each in named if (column := dialect.column(table, each.column))}
    return names and names & computed_columns(dialect, statement, table)


def _names_column(dialect: Dialect, assignment: Assignment) -> bool:
    """Whether the column is one of the values to choose from, rather than a name in a subquery."""
    value = assignment.value
    tree = parse(f"SELECT {value}", dialect.kind) if assignment.column in value.names else None
    columns = (each for each in tree.find_all(exp.Column) if each.parent_select is tree) if tree else ()
    return any(name_of(each.this, dialect.kind) == assignment.column for each in columns)


def literals_of(statement: Statement) -> frozenset[Words]:
    """Return all its strings and numbers."""
    tokens = statement.text.tokens
    return frozenset(words_of(each.text) for each in tokens if each.kind == "string" or each.text[:1].isdigit())


def deleted_columns(table: Table) -> set[str]:
    """Return the columns whose values a deletion loses."""
    return {name for name in table.visible if not table.columns[name].is_generated}


def selection_of(dialect: Dialect, statement: Statement, table: Table) -> Selection:
    """Return how a statement chooses its rows."""
    tested = _tested_columns(dialect, statement, table)
    listed = tested | set(selecting_key(dialect, statement, table))
    clauses = (statement.ctes, statement.tables, statement.joined, statement.where, statement.source)
    literals = set()
    compared_texts = set()
    for clause in clauses:
        for index, token in enumerate(clause.tokens):
            if token.kind == "string" or token.text[:1].isdigit():
                literals.add(words_of(token.text))
            if token.kind == "string" and clause is not statement.source and clause.at(index - 1) in _BEFORE_VALUE:
                compared_texts.add(words_of(token.text))
    names = {name for clause in clauses for name in clause.names}
    return Selection(
        columns=frozenset(column.name for name in names if (column := dialect.column(table, name))),
        tested=frozenset(tested),
        literals=frozenset(literals),
        compared_texts=frozenset(each for each in compared_texts if not is_small(each)),
        has_key=statement.action == "insert"
        or any(key and set(key) <= listed for key in (table.key, *table.uniques.values())),
        may_insert=statement.action == "insert",
        source=_source(dialect, statement, table),
    )


def _source(dialect: Dialect, statement: Statement, table: Table) -> str:
    """On MySQL the text is normalized, and a quoted name in it would be a string in the agent's query."""
    has_join = statement.joined or statement.tables.find(",", "join") < len(statement.tables)
    if has_join or statement.ctes or statement.action == "insert" or statement.limit is not None:
        return ""
    source = f"{table.label} {statement.alias}".strip() + (f" WHERE {statement.where}" if statement.where else "")
    is_plain = all(each.isidentifier() for each in (*table.label.split("."), statement.alias or "a"))
    is_plain &= table.label == dialect.name(table.label) or dialect.kind != "postgresql"
    return source if is_plain and not (dialect.kind == "mysql" and '"' in source) else ""


def checked_members(dialect: Dialect, statement: Statement, table: Table) -> dict[str, Edits]:
    """Return, by column, the members of JSON documents that it sets to constants or removes."""
    conflict = statement.conflict or OnConflict()
    found: dict[str, Edits] = {}
    for assignment in (*statement.assignments, *conflict.assignments):
        column = dialect.column(table, assignment.column)
        builds_on_column = bool(assignment.part) or assignment.column in assignment.value.names
        if column is None or not builds_on_column:
            continue
        # SQLite stores a document in a column of any type.
        if spelling.is_number(column) and not any(name.startswith("json") for name in assignment.value.calls):
            continue
        is_supplied = partial(_is_supplied_member, dialect, statement, table, assignment.column)
        reader = MemberEdits(dialect.kind, assignment.column, ("", statement.alias, statement.table), is_supplied)
        found.setdefault(column.name, {}).update(reader.of(assignment, [statement.where, conflict.where]))
    return found


def selecting_key(dialect: Dialect, statement: Statement, table: Table) -> tuple[str, ...]:
    """Return the columns by whose values alone the statement chooses its rows, if it does.

    It then has every row with such values, so they identify a row that shares them with none of the others.
    """
    has_join = statement.joined or statement.tables.find(",", "join") < len(statement.tables)
    if has_join or statement.limit is not None:
        return ()
    columns = [dialect.column(table, each.column) for each in selecting_columns(statement.where)]
    return tuple(dict.fromkeys(each.name for each in columns if each)) if all(columns) else ()


def _exempt_columns(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    return _tested_columns(dialect, statement, table) | set(bookkeeping_columns(dialect, statement, table))


def _builds_on_column(dialect: Dialect, statement: Statement, assignment: Assignment) -> bool:
    """A bare name in a subquery is usually another table's."""
    name = assignment.column
    if assignment.part or _is_passed_on(dialect, statement, name):
        return True
    if name not in assignment.value.names:
        return False
    tree = parse(f"SELECT {assignment.value}", dialect.kind, [name])
    if tree is None:
        return False

    def is_own(column: Node) -> bool:
        qualifier = name_of(column.args.get("table"), dialect.kind)
        is_of_row = qualifier == (statement.alias or statement.table) if qualifier else column.parent_select is tree
        return is_of_row and name_of(column.this, dialect.kind) == name

    return always_uses(tree, is_own)


def _is_passed_on(dialect: Dialect, statement: Statement, name: str) -> bool:
    """Whether a joined query of the same table selects the column, which it can do under any name."""
    queries = (each for each in (statement.ctes, statement.tables, statement.joined, statement.source) if each)
    if not any("from" in each.words and {statement.table, name} <= each.names for each in queries):
        return False
    tree = parse(str(statement.text), dialect.kind)
    if tree is None:
        return False

    def is_own(column: Node) -> bool:
        return name_of(column.this, dialect.kind) == name

    return any(always_uses(item, is_own) for select in tree.find_all(exp.Select) for item in select.selects)


def _tested_columns(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    conflict = statement.conflict or OnConflict()
    own = ("", statement.alias, statement.table)
    equated = (each for each in (*equalities(statement.where), *equalities(conflict.where)) if each.qualifier in own)
    return {column.name for each in equated if (column := dialect.column(table, each.column))}


def _is_supplied_member(dialect: Dialect, statement: Statement, table: Table, column: str, node: Node) -> bool:
    """The current time is bookkeeping in a document too."""
    try:
        value = tokenize(sql_of(node, dialect.kind), dialect.kind)
    except SqlglotError, ValueError, Rejected:
        return False
    assignment = Assignment(column, value)
    has_fallback = _names_column(dialect, assignment) and not _builds_on_column(dialect, statement, assignment)
    return not reads_clock(value) and (has_fallback or _is_supplied(dialect, statement, table, assignment))


def _is_supplied(dialect: Dialect, statement: Statement, table: Table, assignment: Assignment) -> bool:
    """A key only chooses among constants, as in `CASE id WHEN 1 THEN 5 END`."""
    value = assignment.value
    if assignment.part or value.words & _QUERY_WORDS:
        return False
    if value.is_literal:
        return True
    if _reads_other_rows(statement):
        return False
    keys = {name for key in (table.key, *table.uniques.values()) for name in key}
    assigned = dialect.column(table, assignment.column)
    for qualifier, name in value.qualified_names():
        is_own = qualifier in ("", statement.alias, statement.table) and name not in value.calls
        column = dialect.column(table, name) if is_own else None
        if column is not None and (column is assigned or column.name not in keys):
            return False
    return True


def _reads_other_rows(statement: Statement) -> bool:
    """A list of VALUES in a join or a WITH is as constant as a literal."""
    if "from" in statement.source.words or "from" in statement.ctes.words:
        return True
    has_join = statement.tables.find(",", "join") < len(statement.tables)
    joined = statement.tables if has_join else statement.joined
    if not joined:
        return False
    return "from" in joined.words or not (statement.ctes or joined.words & {"values", "select"})
