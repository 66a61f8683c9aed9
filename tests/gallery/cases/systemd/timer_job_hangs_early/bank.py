import os, time
import web
def answer(path):
    if os.path.exists("/run/bank-silent"):
        os.unlink("/run/bank-silent")
        time.sleep(9999)
    return 200, "EUR 1.08"
web.serve(8350, answer, "127.0.0.9")
