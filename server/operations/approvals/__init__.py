"""Builds what an approver sees of a proposal, and records the approval or the rejection."""
