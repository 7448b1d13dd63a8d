"""Keeps each command's searchable text in `search_texts`, so that a search need not open its documents.

A row holds only what the journal can still read. It changes in the transaction that erases, archives or restores the
command's arguments.
"""

from collections.abc import Collection
from typing import Final

from sqlalchemy import Connection, bindparam, insert, select, update

from execution.core.calls.attachments import full_params, unseal_params
from execution.core.command import SagaState
from execution.store import schema
from execution.store.commands.attachments import load_sealed_documents
from execution.store.commands.registry import C
from execution.store.commands.search_blocks import NO_BLOCK, dissolve_block
from execution.store.commands.search_query import storable
from execution.store.objects.search import fold_text, text_of_command
from execution.store.sql import deferred
from execution.store.sql.statements import CompiledQuery

_TEXT: Final = schema.SEARCH_TEXTS.c
_NAMES: Final = ("root_id", "object_name", "text", "block")
_INSERT: Final = CompiledQuery(
    insert(schema.SEARCH_TEXTS).values({name: bindparam(f"{name}_") for name in _NAMES}),
    *(f"{name}_" for name in _NAMES),
)


def add(conn: Connection, saga: SagaState) -> None:
    """Store the text of a new command, in the transaction that accepts it."""
    root = saga.root
    spellings = dict.fromkeys((fold_text(root.object_id), root.object_id))
    text = storable(text_of_command(root.object_id, full_params(saga)))
    deferred.write(conn, *_INSERT.bound(conn, root.command_id, " ".join(spellings), text, NO_BLOCK))


def refresh_owners(conn: Connection, sha256s: Collection[str]) -> None:
    """Update the texts of the commands whose documents have left the journal or returned to it.

    The transaction must run alone, or a worker could store a filter of the earlier text.
    """
    attached = schema.ATTACHMENTS.c
    owners = select(attached.root_id).where(attached.sha256.in_(sha256s))
    wanted = select(_TEXT.root_id, _TEXT.text, _TEXT.block, C.object_id, C.params).where(C.command_id == _TEXT.root_id)
    for row in conn.execute(wanted.where(_TEXT.root_id.in_(owners))).all():
        params = unseal_params(row.params or "{}", load_sealed_documents(conn, row.root_id))
        text = storable(text_of_command(row.object_id, params))
        if text != row.text:
            conn.execute(update(schema.SEARCH_TEXTS).where(_TEXT.root_id == row.root_id).values(text=text))
            dissolve_block(conn, row.block)
