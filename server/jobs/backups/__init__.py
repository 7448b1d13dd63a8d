"""What the daily backup and its alerts build on: the record of backups, the operator's command and the disk."""
