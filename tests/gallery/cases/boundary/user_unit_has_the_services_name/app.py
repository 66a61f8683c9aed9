"""A healthy service that logs the title of each missing page."""

import sys

from serve import serve


def status_of(path):
    if path != "/":
        print("ERROR cannot render", path[1:].replace("_", " "), file=sys.stderr, flush=True)
    return 200


serve(status_of)
