"""Describes the commands' arguments and options, for `--help` and for the reference. Only help loads it."""
