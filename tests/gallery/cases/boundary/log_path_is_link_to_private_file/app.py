"""A service that is always healthy."""

from serve import serve

serve()
