"""The Alembic environment used by `execution.store.migrate`."""
