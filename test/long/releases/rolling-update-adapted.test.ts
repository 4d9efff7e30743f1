import { it } from 'vitest'
import { BANK, updateUnderLoad } from '../../helpers/update-under-load.ts'

/** Serves the bank's handler over HTTP. Each transfer also stores the time and random bytes. */
const SERVER = `import json, os, sqlite3, time, types
from http.server import BaseHTTPRequestHandler, HTTPServer
Refusal = Exception
${BANK.replace(/^from hp_contract .*|^serve\(.*/gm, '')}
db = sqlite3.connect("bank.db")
db.executescript("pragma journal_mode = wal; create table if not exists account(id integer primary key, balance, note); create table if not exists log(at, id)")
class Bank(BaseHTTPRequestHandler):
    def do_POST(self):
        text = self.rfile.read(int(self.headers["content-length"])).decode()
        with db:
            answer = handle(types.SimpleNamespace(text=text), types.SimpleNamespace(db=db))
            db.execute("insert into log values (?, ?)", (time.time(), os.urandom(8)))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())
HTTPServer(("127.0.0.1", 8000), Bank).serve_forever()
`

it('an update under load keeps every transfer of an adapted server', { timeout: 900_000 }, () =>
  updateUnderLoad('/bank', () => ({
    'contract.json': JSON.stringify({ adapter: 'http', binary: 'python3', binargs: ['bin/app.py'] }),
    'bin/app.py': SERVER
  }))
)
