"""Pure text functions: diffs, invisible characters, timestamps and phrases. `articles` has those for articles."""
