"""The parts of a status that say what a write did, and how far that was verified."""
