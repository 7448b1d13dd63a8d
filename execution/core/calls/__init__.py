"""How the journal represents a call of a wrapped server or a connector: its tool, checks, changes and undo."""
