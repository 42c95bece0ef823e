"""The parts of tests/bugbank.py."""
