"""Makes a change easy to review: whose rows they are, what differs in a value, and the pattern in many rows.

None of this is part of a preview's state, so a changed label cannot stop an approved write.
"""
