"""What is specific to MySQL and MariaDB."""
