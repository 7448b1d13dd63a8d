"""Pure text functions: HTML tokens, invisible characters and timestamps."""
