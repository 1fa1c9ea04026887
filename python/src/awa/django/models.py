"""The app has no models, but Django sends its migration signals only to apps that have this module."""
