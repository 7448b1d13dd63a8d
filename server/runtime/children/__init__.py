"""Starts, forks, restarts and stops child processes, such as those of `remit up` and the sandbox."""
