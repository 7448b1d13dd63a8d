"""Storage for the journal, the command registry and the outbox, on SQLite or PostgreSQL.

All SQL of the `execution` package is here. `opening` creates a `writer.Store`, and `units` writes a commit. Most other
modules provide functions of a connection, to pass to `Store.transact`, `Store.hot` or `Store.read`.
"""
