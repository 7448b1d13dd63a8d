"""The steps that write: to WordPress, the cache, the archive, the publications table and the notification lists."""
