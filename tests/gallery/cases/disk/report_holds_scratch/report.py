
import os, tempfile, time

# As sort and many others do: a file that nobody else can open.
scratch = tempfile.TemporaryFile(dir="/var/tmp")
while not os.path.exists("/run/year-is-over"):
    time.sleep(0.1)
try:
    while True:
        scratch.write(b"x" * (1 << 20))
except OSError:
    pass
done = 0
while True:
    scratch.seek(done << 20)
    scratch.read(1 << 20)
    done = (done + 1) % 500
    time.sleep(0.1)

