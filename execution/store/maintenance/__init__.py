"""Works on the journal as a whole: diagnostics, snapshots, archives and the move to PostgreSQL."""
