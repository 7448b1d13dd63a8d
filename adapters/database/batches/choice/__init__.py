"""Chooses the rows of a change once, stores them, and turns some of them into the statement of a batch."""
