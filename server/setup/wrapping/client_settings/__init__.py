"""Reads what a client's settings forbid for one of its servers, so that a move keeps every restriction."""
