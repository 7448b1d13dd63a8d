"""The settings of single sign-on, and the roles that the provider's groups give."""
