"""A healthy service with a constant size of 1 GB."""

from serve import serve

index = b"x" * (1000 << 20)
serve()
