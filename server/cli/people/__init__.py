"""`remit people`, `operator` and `sso`, which manage who uses a server."""
