"""`remit up`, `remit service` and the commands that run or list single processes."""
