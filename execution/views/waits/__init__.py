"""The parts of a status that say what a command waits for."""
