"""How CPU time grows with the size of the input, and what input beyond a limit costs."""
