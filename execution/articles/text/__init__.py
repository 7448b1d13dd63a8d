"""The text of articles: Markdown and block rendering, HTML checks and comparison, edits, and copies."""
