"""A worker's side of queued reads: those of agents, and rechecks of diffs and finished writes."""
