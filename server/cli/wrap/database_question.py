"""Asks the one question of a database's setup. It leads with what agents get, and shows the SQL on request."""

import re
import sys
import textwrap
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from adapters.database.setup.plan import Plan, Request
from execution.text.plurals import plural
from server.cli.wrap.connector import confirm_setup
from server.cli.wrap.overview import say
from server.exits import CommandFailed

_QUESTION: Final = '\nRun it? Or type "sql" to read it first. [Y/n]: '
_ROW_CHOICES: Final = """
Run it?
  y           Run it. The existing policies decide which rows agents get.
  all         Run it with --all-rows.
  NAME=VALUE  Run it with --setting NAME=VALUE.
  sql         Read the SQL first.
  n           Change nothing.
[Y/all/NAME=VALUE/sql/n]: """
_DEFINITION: Final = re.compile(
    r"(CREATE|DROP) (?:OR REPLACE )?(?:SQL SECURITY DEFINER )?"
    r"(ROLE|USER|SCHEMA|DATABASE|TABLE|VIEW|FUNCTION|PROCEDURE|POLICY)\b"
)
_SQL_IN_NOTE: Final = re.compile(r", which also runs:(\n  .*)+")


def confirmed_plan(plan: Plan, request: Request, *, yes: bool, shows_sql: bool) -> Plan:
    """Describe the plan, and return the one that the operator chose. `shows_sql` prints the SQL without a request."""
    notes = [_SQL_IN_NOTE.sub(".", note) for note in plan.notes]
    lines = [f"Setup of the {plan.settings.describe()}:", *notes]
    if plan.statements:
        lines += ["", describe_sql(plan.statements)]
    if shows_sql:
        lines += _sql_lines(plan)
    has_row_choice = plan.offers_row_choice and request.all_rows is None
    if yes or not (plan.statements or has_row_choice):
        confirm_setup(lines, "Save this?", yes=yes)
        return plan

    say("\n".join(lines))
    while (answer := _ask(_ROW_CHOICES if has_row_choice else _QUESTION)).lower() == "sql":
        say("\n".join(_sql_lines(plan)))
    if answer.lower() in ("", "y", "yes"):
        return plan
    if has_row_choice and answer.lower() in ("a", "all"):
        chosen = plan.revised(replace(request, all_rows=True))
    elif has_row_choice and "=" in answer:
        chosen = plan.revised(replace(request, policy_settings=[answer]))
    else:
        raise CommandFailed("not_confirmed", "Nothing was written.", "Answer y, or add --yes.")
    say("\n".join(_SQL_IN_NOTE.sub(".", note) for note in chosen.notes if note not in plan.notes))
    return chosen


def without_passwords(statements: Sequence[str]) -> list[str]:
    """Return the statements as they may be shown."""
    return [re.sub(r"(PASSWORD|IDENTIFIED BY) '.*'$", r"\1 '<generated>'", statement) for statement in statements]


def _sql_lines(plan: Plan) -> list[str]:
    """Return the plan's statements, and those that a note offers."""
    lines = [textwrap.indent(f"{statement};", "  ") for statement in without_passwords(plan.statements)]
    return [*lines, *(note for note in plan.notes if _SQL_IN_NOTE.search(note))]


def describe_sql(statements: Sequence[str]) -> str:
    """Say in a few sentences what the statements do."""
    created = Counter[str]()
    dropped = Counter[str]()
    for statement in statements:
        if found := _DEFINITION.match(statement):
            kind = "login" if found[2] in ("ROLE", "USER") else found[2].lower()
            (created if found[1] == "CREATE" else dropped)[kind] += 1
    dropped -= created  # MySQL replaces a procedure by dropping it first

    effects = []
    for verb, counts in (("creates", created), ("drops", dropped)):
        if counts:
            effects.append(f"{verb} {', '.join(f'{count} {plural(kind, count)}' for kind, count in counts.items())}")
    if any(statement.startswith(("GRANT", "REVOKE")) for statement in statements):
        effects.append("sets access rights")
    sentences = [f"Remit will run {len(statements)} SQL {plural('statement', len(statements))}."]
    if effects:
        sentences.append(f"That {', and '.join(effects)}.")
    if any("SECURITY DEFINER" in statement for statement in statements):
        sentences.append("Some of these objects run with your rights (SECURITY DEFINER).")
    return " ".join(sentences)


def _ask(question: str) -> str:
    """Without input, the answer is no."""
    print(question, end="", file=sys.stderr, flush=True)
    with suppress(OSError):
        return (sys.stdin.readline() or "n").strip()
    return "n"
