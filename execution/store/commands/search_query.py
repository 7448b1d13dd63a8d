"""Narrows a list of commands to those whose row in `search_texts` may match. The caller checks each of them."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from sqlalchemy import ColumnElement, Connection, and_, false, func, or_, select, true

from execution.core.plans.groups import GROUP_KIND
from execution.store import schema
from execution.store.commands.search_blocks import blocks_to_search
from execution.store.sql.rows import COMMAND

FEW_MATCHES_MAX: Final = 64
"""Up to this many matches are fetched by ID. If there are more, the database walks the commands by date."""
_WORDS_MAX: Final = 32
"""Further words are left to the caller's check, because SQLite limits the depth of an expression."""
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")
_TEXT: Final = schema.SEARCH_TEXTS.c
_COMMAND: Final = schema.COMMANDS.c


def storable(text: str) -> str:
    """Replace the characters that a database rejects. Queries get the same replacement, so they still match."""
    return _UNSTORABLE.sub("\ufffd", text)


@dataclass(frozen=True, slots=True, kw_only=True)
class TextQuery:
    """Words that must all occur in a command.

    Attributes:
        words: At least one result of `search_words`.
        id_words: Those of them that may occur in the command's ID instead. Each has at least four characters.
        agent: The agent that is searching. It finds the commands of others only by their object's ID.
        with_plans: Whether a plan matches if one of its calls does.
    """

    words: Sequence[str]
    id_words: Sequence[str] = ()
    agent: str | None = None
    with_plans: bool = False

    def narrow(self, conn: Connection, conditions: Sequence[ColumnElement[bool]]) -> list[ColumnElement[bool]]:
        """Return the conditions of a query for roots, with this search added."""
        blocks = blocks_to_search(conn, [storable(word) for word in self.words])
        in_blocks = select(_TEXT.root_id).where(_TEXT.block.in_(blocks), self._has_words(conn, may_read_text=true()))
        root_ids = list(conn.scalars(in_blocks.limit(FEW_MATCHES_MAX + 1)))
        if not root_ids:
            return [false()]
        narrowed = [*conditions, self._command_matches(conn)]
        if len(root_ids) > FEW_MATCHES_MAX:
            return narrowed
        if self.with_plans:
            root_ids += _plans_of(conn, root_ids)
        # IS TRUE hides the other conditions from the planner, which would walk one of their indexes by date.
        return [_COMMAND.command_id.in_(root_ids), and_(*narrowed).is_(true())]

    def _command_matches(self, conn: Connection) -> ColumnElement[bool]:
        may_read_text = true() if self.agent is None else _COMMAND.principal == self.agent
        own_row = select(self._has_words(conn, may_read_text)).where(_TEXT.root_id == _COMMAND.command_id)
        matches = own_row.correlate(schema.COMMANDS).scalar_subquery().is_(true())
        return or_(_COMMAND.object_kind == GROUP_KIND, matches) if self.with_plans else matches

    def _has_words(self, conn: Connection, may_read_text: ColumnElement[bool]) -> ColumnElement[bool]:
        position = func.instr if conn.dialect.name == "sqlite" else func.strpos
        conditions = []
        for word in self.words[:_WORDS_MAX]:
            stored = storable(word)
            places = [and_(may_read_text, position(_comparable(_TEXT.text, word), stored) > 0)]
            if word in self.id_words:
                places.append(position(func.lower(_TEXT.root_id), stored) > 0)
            if self.agent is not None:
                places.append(position(_comparable(_TEXT.object_name, word), stored) > 0)
            conditions.append(or_(*places))
        return and_(*conditions)


def _comparable(column: ColumnElement[str], word: str) -> ColumnElement[str]:
    """Apply `with_plain_i` where it can matter. Stored texts keep each form of the letter."""
    return func.replace(func.replace(column, schema.DOTTED_I, "i"), schema.DOTLESS_I, "i") if "i" in word else column


def _plans_of(conn: Connection, root_ids: Sequence[str]) -> list[str]:
    rows = conn.execute(select(schema.COMMANDS).where(_COMMAND.command_id.in_(root_ids)))
    return [plan_id for row in rows if (plan_id := COMMAND.load(row).plan_id)]
