"""What differs when the saga edits an existing post or a part of the site."""
