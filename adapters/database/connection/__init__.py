"""Opens bounded transactions as the reader and as the writer."""
