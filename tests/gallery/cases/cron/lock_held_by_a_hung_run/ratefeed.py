import os, time
import web
def answer(p):
    if os.path.exists("/run/ratefeed.stall"): os.unlink("/run/ratefeed.stall"); time.sleep(9000)
    return "EUR 1.08"
web.serve(8455, answer)
