"""The `remit` command. `index` names the module of each command, which parses, calls a subject and prints."""
