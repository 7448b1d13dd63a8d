"""What the approver sees of a declared call: its diff, its warnings and whether it can be undone."""
