"""`remit wrap`: reads the tools of a server and writes the file that puts them behind Remit."""
