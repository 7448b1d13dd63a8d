"""The benchmarks of `make bench`. Their figures are printed, never asserted."""
