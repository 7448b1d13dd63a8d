"""The undo of an edit or a publication: what is saved for it, and which proposal reverses the command."""
