"""Filler that gives notes, documents and tasks a realistic size."""

import random

_TEAMS = ("Sales", "Finance", "Support", "The board", "Our supplier", "The design team")
_ACTIONS = ("will review", "has questioned", "agreed to shorten", "asked us to explain", "wants to postpone")
_SUBJECTS = ("the delivery schedule", "next year's budget", "the hiring plan", "the price list", "the audit")


def paragraph(seed, sentences=5):
    choose = random.Random(seed).choice
    return " ".join(
        f"{choose(_TEAMS)} {choose(_ACTIONS)} {choose(_SUBJECTS)} before week {choose(range(1, 53))}."
        for _ in range(sentences)
    )
