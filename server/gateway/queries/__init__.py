"""The gateway's side of reads: of sites, of wrapped servers and of an agent's own results."""
