"""Stores operator actions with their signatures. Signed fields never change."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import lru_cache
from operator import attrgetter
from typing import Final

from sqlalchemy import BindParameter, Connection, and_, bindparam, func, insert, literal_column, or_, select, update

from execution.store import schema
from execution.store.commands.registry import PAGE_MAX
from execution.store.sql.statements import CompiledQuery

HISTORY_MAX: Final = 10_000
_REFUSED: Final = "refused:"
_A: Final = schema.ACTS.c
_COLUMNS: Final = tuple(_A.keys())
_values: Final = attrgetter(*_COLUMNS)
_RECORD: Final = CompiledQuery(
    insert(schema.ACTS).inline().values({name: bindparam(name) for name in _COLUMNS}), *_COLUMNS
)
_ABOUT: Final = CompiledQuery(
    select(schema.ACTS)
    .where(_A.subject == bindparam("subject_"), _A.verb == bindparam("verb_"))
    .order_by(_A.at_ms.desc())
    .limit(PAGE_MAX),
    "subject_",
    "verb_",
)
_RULES: Final = CompiledQuery(
    select(schema.ACTS)
    .where(_A.act_id.between(bindparam("first_"), bindparam("last_")))
    .order_by((_A.at_ms + literal_column("0")).desc(), _A.act_id.desc())  # the index of times would read every act
    .limit(HISTORY_MAX),
    "first_",
    "last_",
)
_RULES_ENDING: Final = CompiledQuery(
    select(schema.ACTS)
    .where(
        _A.act_id.between(bindparam("first_"), bindparam("last_")),
        or_(_A.what.like(bindparam("early_")), _A.what.like(bindparam("late_"))),
    )
    .limit(HISTORY_MAX),
    "first_",
    "last_",
    "early_",
    "late_",
)
_END_STEP_MS: Final = 10**9


@dataclass(frozen=True, slots=True, kw_only=True)
class OperatorAct:
    """One action that an operator asked for.

    act_id: identifies the action. For issuing a token, it is the token's ID.
    what: canonical JSON of the verb's arguments.
    signature: base64url, over `execution.policy.signed_acts.act_statement`.
    used_by: the digest of the request that the action allowed, or the revocation that ended it.
    """

    act_id: str
    verb: str
    subject: str
    by: str
    at_ms: int
    what: str
    signature: str = ""
    used_by: str | None = None

    @property
    def refusal(self) -> str | None:
        """The error code, if the action was refused. It is not signed and is used only for display."""
        return self.used_by.removeprefix(_REFUSED) if self.used_by and self.used_by.startswith(_REFUSED) else None


def record(conn: Connection, act: OperatorAct) -> None:
    _RECORD.write(conn, _values(act))


def set_refusal(conn: Connection, act_id: str, code: str | None) -> None:
    """Store or clear an action's refusal in `used_by`. Never overwrites the use of a reauthorization."""
    own = and_(_A.act_id == act_id, or_(_A.used_by.is_(None), _A.used_by.startswith(_REFUSED)))
    conn.execute(update(schema.ACTS).where(own).values(used_by=code and _REFUSED + code))


def find(conn: Connection, act_id: str) -> OperatorAct | None:
    found = conn.execute(select(schema.ACTS).where(_A.act_id == act_id)).one_or_none()
    return None if found is None else OperatorAct(**found._mapping)


def operator_of(conn: Connection, act_id: str) -> str | None:
    """Return the operator who performed the act, or None."""
    return conn.execute(select(schema.ACTS.c.by).where(schema.ACTS.c.act_id == act_id)).scalar()


def recent(conn: Connection, limit: int = PAGE_MAX) -> tuple[OperatorAct, ...]:
    """Return recent acts, newest first."""
    table = schema.ACTS
    wanted = select(table).order_by(table.c.at_ms.desc(), table.c.act_id.desc()).limit(limit)
    return tuple(OperatorAct(**row._mapping) for row in conn.execute(wanted))


def recent_with_verbs(conn: Connection, verbs: Collection[str]) -> tuple[OperatorAct, ...]:
    """Return the most recent acts with these verbs, in chronological order."""
    found = _select_acts_by_verb(len(verbs)).rows(conn, *sorted(verbs), HISTORY_MAX)
    return tuple(OperatorAct(**dict(zip(_COLUMNS, row, strict=True))) for row in reversed(found))


def _recent_rule_acts(conn: Connection) -> tuple[OperatorAct, ...]:
    """Return the most recent acts that added a rule, in chronological order. Their IDs are those of the rules."""
    found = _RULES.rows(conn, "rul_", "rul_zz")
    return tuple(OperatorAct(**dict(zip(_COLUMNS, row, strict=True))) for row in reversed(found))


def rules_ending_soon(conn: Connection, now_ms: int) -> list[OperatorAct]:
    """Return the acts that added a rule which ends in the next 11 days, and some that end a little earlier or later.

    Workers ask every few seconds, and the end is only in the signed JSON. So the database compares its first digits.
    """
    step = now_ms // _END_STEP_MS
    patterns = [f'%"until_ms":{each}%' for each in (step, step + 1)]
    found = _RULES_ENDING.rows(conn, "rul_", "rul_zz", *patterns)
    return [OperatorAct(**dict(zip(_COLUMNS, row, strict=True))) for row in found]


@lru_cache(maxsize=16)
def _select_acts_by_verb(count: int) -> CompiledQuery:
    verbs = _parameter_names("verb", count)
    wanted = select(schema.ACTS).where(_A.verb.in_(_bind_parameters(verbs))).order_by(_A.at_ms.desc())
    return CompiledQuery(wanted.limit(bindparam("limit_")), *verbs, "limit_")


def acts_on_subject(conn: Connection, subject: str, verb: str) -> tuple[OperatorAct, ...]:
    """Return the acts with this verb and subject, newest first."""
    return tuple(OperatorAct(**dict(zip(_COLUMNS, row, strict=True))) for row in _ABOUT.rows(conn, subject, verb))


def newest_ms(conn: Connection, subjects: Collection[str], verbs: Collection[str], *, but: str = "") -> int:
    """Return when the latest matching act was signed, or 0. `but` is an act id to exclude."""
    if not subjects:
        return 0
    asked = _newest_act_query(len(subjects), len(verbs))
    return asked.first(conn, *sorted(subjects), *sorted(verbs), but)[0] or 0


@lru_cache(maxsize=64)
def _newest_act_query(subject_count: int, verb_count: int) -> CompiledQuery:
    subjects, verbs = _parameter_names("subject", subject_count), _parameter_names("verb", verb_count)
    meant = (
        _A.subject.in_(_bind_parameters(subjects)),
        _A.verb.in_(_bind_parameters(verbs)),
        _A.act_id != bindparam("but_"),
    )
    return CompiledQuery(select(func.max(_A.at_ms)).where(*meant), *subjects, *verbs, "but_")


def _parameter_names(what: str, count: int) -> list[str]:
    return [f"{what}_{index}" for index in range(count)]


def _bind_parameters(names: list[str]) -> list[BindParameter[str]]:
    return [bindparam(name) for name in names]


def invalidate_authorizations(conn: Connection, subjects: Collection[str], verb: str, *, by: str) -> None:
    """Invalidate the authorizations, even for retries of requests they already allowed."""
    a = schema.ACTS
    own = update(a).where(a.c.subject == bindparam("subject_"), a.c.verb == verb).values(used_by=by)
    if subjects:
        conn.execute(own, [{"subject_": subject} for subject in subjects])


def use_authorization(conn: Connection, act_id: str, digest: str) -> bool:
    """Bind the authorization to a request digest in the fence transaction. False if it is bound to another."""
    table = schema.ACTS
    own = and_(table.c.act_id == act_id, or_(table.c.used_by.is_(None), table.c.used_by == digest))
    return conn.execute(update(table).where(own).values(used_by=digest)).rowcount == 1
