"""Predicts what a call will change. A preview only reads."""
