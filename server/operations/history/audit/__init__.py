"""One CSV of who read, proposed, approved and changed what, for `remit history --csv` and the console."""
