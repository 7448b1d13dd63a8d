"""How a post appears in search engines: its SEO title, description, keyphrase, canonical URL and indexing."""
