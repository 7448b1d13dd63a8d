"""Refuses a read that calls a function with an effect.

A read-only transaction still lets a function end a session, change a setting, take a lock or write to the change
stream. PostgreSQL marks such functions as volatile. So the agent's own text may call a volatile function that is built
in, or belongs to an extension, only if that is known to do nothing but read. The application's own functions and views
can call anything.
"""

# ruff: noqa: S608 (the query is put together from constants)

import json
import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from adapters.database.connection.rounds import ask
from adapters.database.connection.session import Session
from adapters.database.statement.administration import about_effects
from adapters.database.statement.text import Fragment, fold, tokenize_request
from remit import Rejected

_ONLY_READING: Final = re.compile(
    r"""
    # The clock and random values
      clock_timestamp | timeofday | pg_sleep(_for|_until)? | random(_normal)? | normal_rand | array_(sample|shuffle)
    | gen_(random_uuid|random_bytes|salt) | uuidv[47] | uuid_generate_v(1|1mc|4) | pgp_(sym|pub)_encrypt(_bytea)?
    # Sizes and storage
    | pg_(database|tablespace|table|indexes|relation|total_relation)_size | pg_partition_(tree|ancestors)
    | pgstat(tuple|tuple_approx|index|ginindex|hashindex) | pg_relpages | pg_freespace | pg_visibility(_map\w*)?
    | pg_buffercache_(pages|summary|usage_counts) | pg_ls_\w+ | pg_stat_file | pg_current_logfile | lo_get
    # Sequences and transactions
    | currval | lastval | pg_sequence_last_value | pg_get_sequence_data | pg_prepared_xact | txid_status
    | pg_xact_(status|commit_timestamp(_origin)?) | pg_last_committed_xact | pg_get_multixact_members
    # Activity and locks
    | pg_stat_get_\w+ | pg_stat_statements(_info)? | pg_(safe_snapshot_)?blocking_pids | pg_lock_status | pgrowlocks
    | pg_get_wait_events | pg_notification_queue_usage | current_query | ssl_\w+
    # Replication and the server
    | pg_is_(in_recovery|wal_replay_paused) | pg_(current|last)_wal_\w*lsn | pg_last_xact_replay_timestamp
    | pg_get_wal_(replay_pause_state|resource_managers|summarizer_state) | pg_available_wal_summaries | pg_control_\w+
    | pg_(database_)?collation_actual_version | pg_jit_available | pg_get_loaded_modules
    | pg_hba_file_rules | pg_ident_file_mappings | pg_show_all_file_settings
    """,
    re.X,
)
RUNS_TEXT: Final = (
    "(lanname IN ('c', 'internal') "
    "AND prosrc ~ '^(query_to_xml|ts_stat|tsquery_rewrite_query|crosstab|connectby_text|xpath_table)')"
)
"""Whether a function runs its arguments as SQL. Some are stable, and an application can give them other names."""
_ANY_SCHEMA: Final = "*"
# `x.name` calls a function that takes one argument, unless it is a column or a table. OFFSET keeps the index scans.
_FUNCTIONS: Final = f"""
SELECT DISTINCT given ->> 1, {RUNS_TEXT}, pronargs
FROM json_array_elements($1::json) given
CROSS JOIN LATERAL (SELECT tableoid, * FROM pg_proc WHERE proname = (given ->> 1)::name OFFSET 0) p
JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
WHERE CASE given ->> 0 WHEN '' THEN pg_function_is_visible(p.oid) WHEN '{_ANY_SCHEMA}' THEN true
    ELSE nspname = (given ->> 0)::name END
  AND prorettype NOT IN ('trigger'::regtype, 'tsm_handler'::regtype)
  AND (given ->> 2 = 'call' OR pronargs >= 1 AND pronargs - pronargdefaults <= 1)
  AND ({RUNS_TEXT} OR provolatile = 'v' AND (nspname = 'pg_catalog' OR EXISTS (
    SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e' OFFSET 0)))
  AND (given ->> 2 = 'call' OR NOT EXISTS (
    SELECT FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND proname IN (attname, relname)
    WHERE relname IN (SELECT json_array_elements_text($2::json)::name) AND relkind IN ('r', 'p', 'v', 'm', 'f')))
ORDER BY 1, 2, 3
"""
_UNESCAPED_STRING: Final = re.compile(r"'.*'|\$.*\$|[eE]'[^\\]*'", re.S)
_WORD: Final = re.compile(r"[^\W\d]\w*")


class _Use(NamedTuple):
    """A name that may call a function. Its `form` is `call` or `field`."""

    schema: str
    name: str
    form: str


class _Function(NamedTuple):
    name: str
    runs_text: bool
    arguments_max: int


async def require_no_effects(session: Session, sql: str) -> None:
    """Raises Rejected if a query calls a function that may have an effect. Its first request can share a round trip."""
    text = tokenize_request(sql, "postgresql")
    uses = {use for _, use in _uses(text)}
    for function in await _doubtful_functions(session, uses, text.names):
        if not function.runs_text:
            raise _refusal(function.name)
        code = " ".join(_sql_arguments(text, function))
        if inner := await _doubtful_functions(session, _possible_uses(code), ()):
            raise _refusal(inner[0].name)


async def _doubtful_functions(session: Session, uses: Collection[_Use], names: Collection[str]) -> list[_Function]:
    """Return the functions that run text, or are not known to only read. `names` includes the statement's tables."""
    if not uses:
        return []
    found = await ask(session, _FUNCTIONS, [json.dumps(sorted(uses)), json.dumps(sorted(names))])
    functions = (_Function(name, runs_text == "t", int(count)) for name, runs_text, count in found.rows)
    return [each for each in functions if each.runs_text or not _ONLY_READING.fullmatch(each.name)]


def _uses(text: Fragment) -> Iterator[tuple[int, _Use]]:
    """Yield each name that may call a function, after its position."""
    for index, token in enumerate(text.tokens):
        if not token.is_name or text.at(index - 1) == "as":
            continue
        is_qualified = index > 1 and text.at(index - 1) == "."
        if text.at(index + 1) == "(":
            yield index, _Use(text.tokens[index - 2].text if is_qualified else "", token.text, "call")
        elif is_qualified:
            yield index, _Use("", token.text, "field")


def _sql_arguments(text: Fragment, function: _Function) -> Iterator[str]:
    """Yield the strings that a function gets. Raises Rejected if the query computes or escapes one."""
    for index, use in _uses(text):
        if use.name != function.name:
            continue
        if use.form == "field":
            raise _unreadable_text(function.name)
        rest = text[index + 1 :]
        arguments = rest[1 : rest.find(")")].split()
        if len(arguments) > function.arguments_max:  # another function of that name
            continue
        for argument in arguments:
            if (string := _constant_text(argument)) is None:
                raise _unreadable_text(function.name)
            yield string


def _constant_text(argument: Fragment) -> str | None:
    """Return a string's value, an empty string for another constant, or None for anything else."""
    if argument.at(1) in ("=>", ":="):
        argument = argument[2:]
    if len(argument) == 3 and (argument.at(1), argument.at(2)) == ("::", "text"):
        argument = argument[:1]
    if len(argument) != 1:
        return None
    if argument.tokens[0].kind != "string":
        return "" if argument.is_constant else None
    value = argument.tokens[0].text
    return value if _UNESCAPED_STRING.fullmatch(str(argument)) and "u&" not in value.lower() else None


def _possible_uses(code: str) -> set[_Use]:
    """Every word counts, in any schema, because some functions join their arguments into one query."""
    return {_Use(_ANY_SCHEMA, word, "call") for word in _WORD.findall(f"{code} {fold(code)}")}


def _refusal(function: str) -> Rejected:
    return Rejected("unsafe_function", about_effects(function))


def _unreadable_text(function: str) -> Rejected:
    return Rejected(
        "unsafe_function",
        f"The function {function} runs its arguments as SQL, which Remit must check first. "
        "Give each one as a plain constant, or run that SQL as a query of its own.",
    )
