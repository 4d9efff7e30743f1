"""A web server that needs 3 s to start. It takes the requests of contract.mjs, and only sleeps and writes a file."""

import os
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        words = self.rfile.read(int(self.headers["Content-Length"])).split()
        time.sleep(int(words[0]) / 1000)
        Path("last").write_bytes(words[-1])
        self.do_GET()

    def do_GET(self) -> None:
        self.send_response_only(200)
        self.send_header("Content-Length", "4")
        self.end_headers()
        self.wfile.write(b"done")


time.sleep(3)
HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
