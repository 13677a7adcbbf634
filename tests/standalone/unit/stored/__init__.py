"""Files that users have stored."""
