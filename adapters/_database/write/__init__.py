"""Makes an approved change in one transaction with its marker."""
