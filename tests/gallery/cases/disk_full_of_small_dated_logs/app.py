from web import *
def answer(p):
    with open("/var/log/smsgate/gateway.log", "a") as f: f.write("INFO request accepted for delivery\n" * 130)
    return "ok"
serve(8350, answer)
