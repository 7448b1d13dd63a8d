"""Asks the operator for a yes or a no."""

import sys


def confirm(question: str, *, default: bool) -> bool:
    """Ask on stderr, so that --json stays valid. Without input, the answer is no."""
    print(f"\n{question} [{'Y/n' if default else 'y/N'}]: ", end="", file=sys.stderr, flush=True)
    try:
        typed = sys.stdin.readline()
    except OSError:
        typed = ""
    if not typed:
        print(file=sys.stderr)
        return False
    return typed.strip().lower() in ("y", "yes") if typed.strip() else default
