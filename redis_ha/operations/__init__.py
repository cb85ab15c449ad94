"""The operations that an operator can request. Tasks and test suites call the same functions."""
