"""What row security policies do to reads, writes and undos."""
