"""Single sign-on: who an account belongs to, and whether the provider still confirms it."""
