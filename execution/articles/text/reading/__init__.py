"""Untrusted HTML as an approver reads it, and whether a signed-in person can safely open it on the site."""
