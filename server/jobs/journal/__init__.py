"""The background jobs that maintain the journal."""
