"""Generates sagas on the public API, and compares a mock system with what Remit says about it."""
