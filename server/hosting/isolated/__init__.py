"""Runs a home as a systemd service under its own Linux account, and gives it back.

`service` runs as root and only arranges accounts, folders and the unit. Whatever reads or writes a home is in `steps`,
and runs as the account that owns that home, from the copy of Remit that `code` makes.
"""
