"""Pure text functions: Markdown and block rendering, HTML checks and comparison, invisible characters, timestamps."""
