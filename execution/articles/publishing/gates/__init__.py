"""The checks and the approval that come before the pivot."""
