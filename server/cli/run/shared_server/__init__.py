"""The parts of `remit up` that serve a team: its options, the settings that they write, and what it prints."""
