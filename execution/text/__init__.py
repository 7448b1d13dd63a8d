"""Pure text functions: diffs, invisible characters, timestamps and phrases. `_articles` has those for articles."""
