"""Measures what triggers and rules do in a write or an undo, before it commits.

`observer` asks the database what the transaction has changed, and subtracts the rows that the page listed. `report`
puts the rest into words, `leftovers` compares an undo's side effects with those of its write, `unreversed` finds those
that need the approver's choice, and `learned` remembers the calls whose triggers delete rows for good.
"""
