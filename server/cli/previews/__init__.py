"""`remit preview` and `remit card`, which show what would happen and propose nothing."""
