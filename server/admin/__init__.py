"""Holds no code. It is the parent of import paths of earlier releases, which `_remit._moved` keeps working."""
