"""The tools with which agents read objects, events and logs."""
