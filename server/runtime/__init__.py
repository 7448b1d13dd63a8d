"""What a running installation holds: its connections, child processes and systems' conditions."""
