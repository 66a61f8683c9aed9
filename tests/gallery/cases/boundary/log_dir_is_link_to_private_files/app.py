"""A service that needs free space for each request."""

import sys
import tempfile

from serve import serve


def status_of(_path):
    try:
        with tempfile.TemporaryFile(dir="/srv/volume/fleet") as file:
            file.write(bytes(1 << 18))
    except OSError as error:
        print("ERROR", error, file=sys.stderr, flush=True)
        return 500
    return 200


serve(status_of)
