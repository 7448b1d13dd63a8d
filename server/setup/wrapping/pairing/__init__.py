"""Guesses, from a server's file alone, which read shows the object that each write changes. No I/O."""
