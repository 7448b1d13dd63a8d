"""Stores who may do what: grants, revocations, people, invitations, tokens and their usage."""
