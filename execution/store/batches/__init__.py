"""Queues the transactions and reads of a process, and runs them in batches."""
