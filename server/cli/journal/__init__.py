"""The commands that verify, sign and archive the journal, manage its stored content and test the engine."""
