"""The tools that agents call: arguments, token checks, results and errors."""
