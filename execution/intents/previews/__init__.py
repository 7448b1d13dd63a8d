"""Builds the results of the checks that show an approver what a write will change."""
