"""A scenario is a function that takes a `Lab`. Its docstring appears in `--help`."""

from .day import ordinary_day
from .quorum import outage_without_quorum

ALL = [
    ordinary_day,
    outage_without_quorum,
]
