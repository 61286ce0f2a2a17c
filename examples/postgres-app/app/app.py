"""Stores notes, and counts their words in the background. Usage: app.py migrate|web|worker"""

import json
import sys
import time
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2


@contextmanager
def transaction():
    password = Path("/run/secrets/db_password").read_text().strip()
    with closing(psycopg2.connect(password=password)) as connection, connection:
        yield connection.cursor()


def migrate():
    with transaction() as db:
        db.execute("CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)")
        for file in sorted(Path("migrations").glob("*.sql")):
            db.execute("INSERT INTO migrations VALUES (%s) ON CONFLICT DO NOTHING", [file.name])
            if db.rowcount:
                print("applying", file.name)
                db.execute(file.read_text())


class Notes(BaseHTTPRequestHandler):
    def do_GET(self):
        with transaction() as db:
            db.execute("SELECT text, words FROM notes ORDER BY id")
            notes = [{"text": text, "words": words} for text, words in db]
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(notes).encode() + b"\n")

    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with transaction() as db:
            db.execute("INSERT INTO notes (text) VALUES (%s)", [text])
        self.send_response(204)
        self.end_headers()


def web():
    ThreadingHTTPServer(("", 8000), Notes).serve_forever()


def worker():
    while True:
        with transaction() as db:
            # The row locks let an old and a new worker run together during an update.
            db.execute("SELECT id, text FROM notes WHERE words IS NULL FOR UPDATE SKIP LOCKED")
            for note, text in db.fetchall():
                db.execute("UPDATE notes SET words = %s WHERE id = %s", [len(text.split()), note])
        time.sleep(1)


{"migrate": migrate, "web": web, "worker": worker}[sys.argv[1]]()
