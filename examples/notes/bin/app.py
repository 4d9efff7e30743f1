"""A notebook. `python3 app.py` runs it alone, and the http adapter replicates it."""
import sqlite3
import time

from flask import Flask, abort, request

app = Flask(__name__)
db = sqlite3.connect("notes.sqlite", check_same_thread=False, isolation_level=None)
db.row_factory = sqlite3.Row
db.execute("CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, author TEXT, time INTEGER, text TEXT)")


@app.get("/notes")
def list_notes():
    return [dict(row) for row in db.execute("SELECT * FROM notes ORDER BY id DESC LIMIT 100")]


@app.post("/notes")
def add_note():
    text = request.json.get("text") if isinstance(request.json, dict) else None
    if not isinstance(text, str):
        abort(400, 'send {"text": "..."}')
    # The nodes' clocks differ, so the time comes from the ledger.
    author, now = request.headers.get("Hp-User"), int(request.headers.get("Hp-Time", time.time()))
    added = db.execute("INSERT INTO notes (author, time, text) VALUES (?, ?, ?)", (author, now, text))
    return {"id": added.lastrowid}, 201


app.run(port=5000)
