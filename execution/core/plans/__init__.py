"""Plans, in which one approval covers several calls: their order, references, previews and undo."""
