"""Checks that each refusal in the authorization code has a test that fails without it. See `tests/README.md`."""
