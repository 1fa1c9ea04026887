"""What each kind of stored database holds, and how its jobs must run after a migration."""
