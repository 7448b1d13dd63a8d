"""Finds where the outside world contradicts the journal, and describes an operator's possible rulings."""
