"""Mocks of PagerDuty, a signed webhook and a chat. They print each message as it arrives."""

import http.server
import json
import textwrap
import threading
import time
from dataclasses import dataclass


def say(source, text):
    """Prints a text with the time, in UTC like the hosts' logs."""
    text = textwrap.indent(text, " " * 20).strip()
    print(f"{time.strftime('%T', time.gmtime())}  {source:<9} {text}\n", end="")


@dataclass
class Message:
    at: float
    path: str
    body: dict

    def print(self):
        body = self.body
        if self.path == "/chat":
            say("chat", body["text"])
        elif self.path == "/hook":
            say("webhook", f"{body['type']} ({body.get('urgency')}) {body['summary']}")
        else:
            action, key = body.get("event_action", "change"), body.get("dedup_key", "")[:13]
            say("PagerDuty", f"{action} {key} {body.get('payload', {}).get('summary', '')}")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        message = Message(time.time(), self.path, body)
        message.print()
        self.server.messages.append(message)
        self.send_response(202)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Receivers(http.server.ThreadingHTTPServer):
    def __init__(self, address):
        super().__init__((address, 0), Handler)
        self.messages = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self):
        # The base class would look up the address in DNS.
        self.socket.bind(self.server_address)

    def close(self):
        self.shutdown()
        self.server_close()

    @property
    def url(self):
        return "http://{}:{}".format(*self.socket.getsockname())

    def webhook_config(self):
        """Returns a `[notify]` section with only the signed webhook."""
        return textwrap.dedent(f"""
            [notify]
            webhook.all = {{ url = "{self.url}/hook", secret = "the-mock-verifies-no-signature" }}
        """)

    def config(self):
        """Returns the `[notify]` section with all receivers. It has no routes."""
        return self.webhook_config() + textwrap.dedent(f"""
            webhook_url = "{self.url}/chat"
            pagerduty.oncall = {{ api_url = "{self.url}", routing_key = "{"0" * 32}" }}
        """)

    def hooks(self, since=0):
        """Returns the messages to the signed webhook."""
        return [m for m in self.messages if m.path == "/hook" and m.at >= since]

    def pages(self, since=0):
        """Returns PagerDuty's triggers, including repeated ones, without updates of a page."""
        triggers = self._events("trigger", since)
        return [m for m in triggers if "page updated" not in m.body["payload"]["summary"].lower()]

    def is_resolved(self, page):
        keys = [m.body["dedup_key"] for m in self._events("resolve", page.at)]
        return page.body["dedup_key"] in keys

    def _events(self, action, since):
        return [m for m in self.messages if m.body.get("event_action") == action and m.at >= since]
