"""Claude Code, Codex, Gemini CLI and opencode, run against a scripted model. They need no account.

These programs must run only inside `isolation.start_isolated`.
"""
