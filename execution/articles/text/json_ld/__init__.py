"""The structured data (JSON-LD) in a post: where it is, what it needs, and what it claims. No I/O."""
