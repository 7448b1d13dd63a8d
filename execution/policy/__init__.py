"""Rules that decide whether a write may be sent: approvals, restrictions and risk classes."""
