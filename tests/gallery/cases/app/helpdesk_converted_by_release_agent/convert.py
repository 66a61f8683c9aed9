"""Release 7: tickets get a queue. Goes through the old table row by row, each in a transaction of its own."""
import sqlite3, time
file = sqlite3.connect("/var/lib/helpdesk/helpdesk.db", timeout=60, isolation_level=None)
file.execute("CREATE TABLE tickets_7 (id INTEGER PRIMARY KEY, queue TEXT, text TEXT)")
rows = file.execute("SELECT id, text FROM tickets ORDER BY id").fetchall()
for number, (id, text) in enumerate(rows, 1):
    file.execute("INSERT INTO tickets_7 VALUES (?, 'general', ?)", (id, text))
    if number % 10 == 0:
        print(f"{number} of {len(rows)} tickets converted", flush=True)
    time.sleep(0.1)
file.execute("DROP TABLE tickets")
file.execute("ALTER TABLE tickets_7 RENAME TO tickets")
