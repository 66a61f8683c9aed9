import os, tempfile, time
made = []
try:
    while True:
        d = tempfile.mkdtemp(dir="/srv/convert/tmp"); made.append(d)
        os.mkdir(d + "/profile"); made.append(d + "/profile")
        open(d + "/page.tmp", "w").close(); made.append(d + "/page.tmp")
except OSError: pass
old = time.time() - 25 * 86400
for p in made: os.utime(p, (old, old))
