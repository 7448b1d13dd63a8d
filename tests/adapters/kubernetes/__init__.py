"""A package, so that pytest stops the control plane after these tests instead of at the end of the run."""
