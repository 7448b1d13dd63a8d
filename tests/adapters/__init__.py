"""A package, because the folder of the Kubernetes tests must be one."""
