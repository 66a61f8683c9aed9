import http.server, json, socket, sys
settings = json.load(open("/etc/tally/settings.json"))
open("/srv/tally/data/counts", "a").close()
socket.create_connection(("127.0.0.1", 6379), 1).close()


class Tally(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


http.server.HTTPServer(("127.0.0.1", settings["port"]), Tally).serve_forever()
