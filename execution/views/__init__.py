"""Read models built from the journal: status, review cases and object history."""
