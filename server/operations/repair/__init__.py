"""What an operator does with an existing command: rule on it, undo, repeat, reauthorize or erase it."""
