"""Records a pulse until it finds the file /run/last-job."""

import pathlib
import time

last_job = pathlib.Path("/run/last-job")
while not last_job.exists():
    pathlib.Path("/run/pulse").touch()
    time.sleep(0.5)
last_job.unlink()
while True:
    time.sleep(1)
