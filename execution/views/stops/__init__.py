"""The status of a command that was cancelled, withdrawn or sent back."""
