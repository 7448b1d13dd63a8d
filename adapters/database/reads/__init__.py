"""The tools with which agents query a database and read its schema."""
