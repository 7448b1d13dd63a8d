"""Reads the rollouts and revisions of workloads, and what keeps their pods from starting."""
