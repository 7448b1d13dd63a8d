"""What people do in the console and the command line, such as approving, repairing and granting access."""
