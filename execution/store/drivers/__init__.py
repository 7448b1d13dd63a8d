"""Connects to SQLite and PostgreSQL, pools the connections, and notices a database that was restored."""
