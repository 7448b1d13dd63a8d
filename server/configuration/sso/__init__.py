"""The roles that a single sign-on provider's groups give."""
