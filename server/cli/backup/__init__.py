"""The commands that back up, restore, export and move a home."""
