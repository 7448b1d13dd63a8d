"""Who an operator is, which agents are theirs, and what they may see and approve."""
