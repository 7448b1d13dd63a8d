"""Find commands by their text and by their trace without reading all of them."""

import hashlib
import json
import re
import unicodedata
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0021"
down_revision = "0020"

_PAGE_ROOTS = 100
# The join goes through `attachments`, which is empty in an archive. Erasure would not reach a copy of the text there.
_ROOTS = sa.text(
    "SELECT c.command_id, c.object_id, c.params, ("
    " SELECT a.content FROM attachments t JOIN artifacts a ON a.sha256 = t.sha256"
    " WHERE t.root_id = c.command_id AND t.sha256 = substr(c.payload_ref, length(c.payload_ref) - 63)"
    ") AS document FROM commands c"
    " WHERE c.parent_id IS NULL AND c.command_id > :after ORDER BY c.command_id LIMIT :count"
)


def upgrade() -> None:
    _index_traces()
    _add_search_texts()
    _add_search_filters()


def _index_traces() -> None:
    is_traced = sa.text("parent_id IS NULL AND trace_id IS NOT NULL")
    op.create_index(
        "ix_commands_trace",
        "commands",
        ["tenant", sa.text("substr(trace_id, 4, 32)"), "created_at_ms", "command_id"],
        sqlite_where=is_traced,
        postgresql_where=is_traced,
    )


def _add_search_texts() -> None:
    table = op.create_table(
        "search_texts",
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("object_name", sa.Text(), nullable=False),
        sa.Column("text", sa.Text(), nullable=False),
        sa.Column("block", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("root_id", name="pk_search_texts"),
    )
    op.create_index("ix_search_texts_block", "search_texts", ["block"])
    conn = op.get_bind()
    if conn.dialect.name == "postgresql":
        op.execute("ALTER TABLE search_texts ALTER COLUMN text SET STATISTICS 0")
    after = ""
    while roots := conn.execute(_ROOTS, {"after": after, "count": _PAGE_ROOTS}).all():
        conn.execute(table.insert(), [_search_row(*root) for root in roots])
        after = roots[-1].command_id


def _add_search_filters() -> None:
    op.create_table(
        "search_filters",
        sa.Column("bucket", sa.BigInteger(), nullable=False),
        sa.Column("block", sa.BigInteger(), nullable=False),
        sa.Column("bits", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("bucket", "block", name="pk_search_filters"),
        sqlite_with_rowid=False,
    )


def _search_row(root_id: str, object_id: str, stored_params: str, document: bytes | None) -> dict[str, Any]:
    params = json.loads(stored_params or "{}")
    plan = params.get("plan", {})
    if document is not None and hashlib.sha256(document).hexdigest() == plan.get("sealed_sha256"):
        sealed = json.loads(document)
        params |= sealed
        plan |= sealed["plan"]
    names = f"{plan.get('title', '')} {plan.get('key_label') or object_id} {plan.get('slug', '')}"
    text = _fold(f"{names} {params.get('request_id', '')} {params.get('agent_reason', '')}")
    return {
        "root_id": root_id,
        "object_name": " ".join(dict.fromkeys((_fold(object_id), object_id))),
        "text": re.sub(r"[\x00\ud800-\udfff]", "\ufffd", text),
        "block": 0,
    }


def _fold(text: str) -> str:
    return unicodedata.normalize("NFKC", text).casefold()
