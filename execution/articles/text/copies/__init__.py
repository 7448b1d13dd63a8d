"""Adapts an article's markup and pictures to a system that has limits and no style sheet."""
