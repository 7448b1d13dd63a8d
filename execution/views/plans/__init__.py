"""The status of commands that run other commands: plans, and articles with added steps."""
