"""What the read that is paired with a wrapped write does in a call. docs/reference/pairs.md describes it."""
