"""Signed checkpoints and inclusion proofs that make changes to the journal detectable."""
