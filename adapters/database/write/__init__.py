"""Makes an approved change in one transaction with its marker.

The marker is inserted first, so that a second attempt waits for the first and gets its result. The rows are then locked
and compared with the approved ones, changed, and compared again. The first difference rolls everything back.
"""
