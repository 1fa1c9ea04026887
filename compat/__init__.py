"""Checks that the working tree is compatible with earlier releases. See README.md."""
