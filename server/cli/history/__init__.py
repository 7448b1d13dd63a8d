"""The commands that report on the journal, such as `remit ls`, `status`, `history` and `watch`."""
