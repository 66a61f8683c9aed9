import os, subprocess, threading, time
import web
open("/proc/self/comm", "w").write("presence")
helper = subprocess.Popen(["sleep", "infinity"], stdout=subprocess.PIPE)
threading.Thread(target=web.serve, args=(8475, lambda p: "ok")).start()
helper.stdout.read(); helper.wait()
# The end of the pipe is taken for "nothing yet". The spin is bounded for the sake of the machine.
end = time.time() + 118
while time.time() < end: os.read(helper.stdout.fileno(), 100)
