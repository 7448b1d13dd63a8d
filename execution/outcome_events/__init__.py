"""Tells an agent's webhook when its commands need a person or end. It reads commands, and never changes one."""
