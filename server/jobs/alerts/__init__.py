"""Decides what people must be told, and delivers the alerts."""
