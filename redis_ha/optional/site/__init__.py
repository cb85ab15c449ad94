"""The logins of your own sites, on their application servers."""
