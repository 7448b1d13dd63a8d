"""Lists the places in which an intent has had commands."""

from sqlalchemy import Connection, select

from execution.store.commands.registry import C


def places_with_commands(conn: Connection, tenant: str, operation: str) -> list[str]:
    """Jump from place to place in the index of keys, so that the size of the journal does not matter."""
    prefix = f"{tenant}:remit:{operation}:"
    places: list[str] = []
    while True:
        # A semicolon is the character after the colon that ends each part of a key.
        after = f"{prefix}{places[-1]};" if places else prefix
        is_next = (C.tenant == tenant, C.idempotency_key > after, C.idempotency_key < f"{prefix[:-1]};")
        key = conn.scalar(select(C.idempotency_key).where(*is_next).order_by(C.idempotency_key).limit(1))
        if key is None:
            return places
        places.append(key.removeprefix(prefix).partition(":")[0])
