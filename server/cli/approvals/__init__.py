"""The commands that approve and reject proposals, and `remit rule`."""
