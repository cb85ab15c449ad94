"""What an operator asks for, as functions. Tasks and test suites call the same ones."""
