"""Fill a new set from a running server, the source, and switch the writes over to the set."""
