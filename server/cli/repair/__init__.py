"""The commands that resolve reviews, and that undo, repeat or withdraw a finished command."""
