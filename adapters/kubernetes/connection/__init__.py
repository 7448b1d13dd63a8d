"""Connects to the API server with a kubeconfig's credentials, sends requests and classifies its refusals."""
