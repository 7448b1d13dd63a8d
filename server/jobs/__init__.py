"""Background jobs of a worker: heartbeats, alerts, audits, checkpoints and archiving."""
