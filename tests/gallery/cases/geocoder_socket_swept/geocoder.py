import socket
s = socket.socket(socket.AF_UNIX)
s.bind("/run/geocoder/api.sock")
s.listen(32)
while True:
    with s.accept()[0] as client:
        try:
            client.sendall(open("/var/lib/geocoder/places", "rb").read())
        except OSError:
            pass
