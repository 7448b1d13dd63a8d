"""Recognizes secrets by their name, their format and their randomness.

Existing scanners look for vendors' keys in source code. They judge no columns, and miss password hashes and `Name
value` lines. detect-secrets 1.5 also takes 2 ms a line, and Kingfisher 1.5 has 44 MB of native code and takes seconds
to compile its rules.
"""
