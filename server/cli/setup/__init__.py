"""The commands that create, check and upgrade a home, `remit join` and `remit demo`."""
