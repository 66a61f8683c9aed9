"""The shop: an order a second, into its log. HUP opens the log anew."""
import signal, time

def reopen(*_):
    global log
    log = open("/var/log/shop/orders.log", "a", buffering=1)

reopen()
signal.signal(signal.SIGHUP, reopen)
n = 0
while True:
    n += 1
    log.write(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())} INFO order {n} taken\n")
    time.sleep(1)
