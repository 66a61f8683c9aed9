"""Sends new lines of the followed files to a collector and notes how far it came."""
import json
import os
import socket
import sys
import time

CONFIG = "/etc/logship/config.json"
POSITIONS = "/var/lib/logship/positions.json"


def say(level, text):
    print(f"{time.strftime('%Y-%m-%dT%H:%M:%S')} {level} {text}", flush=True)


def load(path, what):
    try:
        with open(path) as file:
            return json.load(file)
    except ValueError as error:
        say("ERROR", f"can't read {what} {path}: {error}")
        sys.exit(1)


config = load(CONFIG, "configuration")
positions = load(POSITIONS, "positions file") if os.path.exists(POSITIONS) else {}
collector = socket.create_connection((config["host"], config["port"]))
say("INFO", f"following {len(config['files'])} files")
while True:
    for path in config["files"]:
        with open(path) as file:
            file.seek(positions.get(path, 0))
            collector.sendall(file.read().encode())
            positions[path] = file.tell()
    with open(POSITIONS + ".new", "w") as file:
        json.dump(positions, file)
    os.replace(POSITIONS + ".new", POSITIONS)
    time.sleep(0.5)
