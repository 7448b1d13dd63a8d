"""Decides what a saga does next, and turns each result into changes of its state. Start at `progress`."""
