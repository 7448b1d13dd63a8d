"""The parts of the approval pages: the queue, previews, warnings and downloads."""
