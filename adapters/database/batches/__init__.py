"""One large UPDATE or DELETE, made in short transactions along the table's key, and its undo."""
