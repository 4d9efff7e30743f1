import { expect, it } from 'vitest'
import { prepareAdapted } from '../helpers/adapted.ts'
import { Cluster } from '../helpers/cluster.ts'
import { fetchPatiently } from '../helpers/fetch-patiently.ts'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'

/** Answers each path with its value in Python. `adapter_bytes` is all that the adapter has read, without its ended servers. */
const APP = `
import glob, http.server, os, sqlite3, subprocess, urllib.parse
db = sqlite3.connect("app.db", isolation_level=None)
sql = lambda text: " ".join(str(row[0]) for row in db.execute(text))
adapter_bytes = lambda: sum(int(open(path).read().split()[1]) for path in glob.glob("/proc/%d/task/*/io" % os.getppid()))
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try: status, text = 200, str(eval(urllib.parse.unquote(self.path[1:])))
        except Exception as error: status, text = 500, repr(error)
        self.send_response(status); self.end_headers(); self.wfile.write(text.encode())
    do_POST = do_GET
http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()`
const NEEDS = NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack())

it("a GET's answer is true, whoever races it, whatever it writes to and however large that is", NEEDS, async () => {
  const json = { adapter: 'http', binary: 'python3', binargs: ['bin/app.py'] }
  const { project } = await prepareAdapted(json, { 'bin/app.py': APP })
  const config = { binsettings: ['adapter=http', 'resident=true'], exectimeout: 300_000, concurrentreads: 1 }
  const cluster = await Cluster.start({ contract: project, nodes: 1, config })
  const call = (code: string, method = 'GET') =>
    fetchPatiently(`${cluster.node(0).userUrl.replace('ws', 'http')}/${encodeURIComponent(code)}`, { method })
  const ask = async (code: string, method = 'GET') => {
    const response = await call(code, method)
    const text = await response.text()
    expect(response.status, text).toBe(200)
    return text
  }
  await ask('sql("create table seat(id unique, name)") + sql("create table room_temp(value)")', 'POST')

  const bookings = [1, 2, 3].flatMap((seat) => ['ann', 'bob', 'eve'].map((name) => ({ seat, name })))
  const told = await Promise.all(
    bookings.map(({ seat, name }) => call(`sql("insert into seat values (${seat}, '${name}')")`))
  )
  expect(told.filter(({ status }) => status === 500)).toHaveLength(6)
  const winners = bookings.filter((_, at) => told[at]?.ok).map(({ name }) => name)
  expect(await ask('sql("select name from seat order by id")', 'POST')).toBe(winners.join(' '))

  await ask('sql("insert into room_temp values (21)")')
  expect(await ask('sql("select * from room_temp")', 'POST')).toBe('21')

  await ask('os.mkdir("items") or [open("items/" + name, "w").write(name * at) for at, name in enumerate("cAebd")]')
  expect(await ask('subprocess.getoutput("echo $(ls -U items)")')).toBe('A b c d e')

  await ask('sql("create table upload as select zeroblob(70000000)") + sql("create table token(id)")', 'POST')
  await ask(`sql("insert into token values ('form')")`)
  expect(await ask('sql("select * from token")', 'POST')).toBe('form')
  expect(await ask('"".join(os.listdir("items") + next(os.walk("items"))[2])')).toBe('AbcdeAbcde')
  const before = Number(await ask('adapter_bytes()'))
  await ask(`sql("insert into token values ('next')")`, 'POST')
  expect(await ask('sql("select * from token")')).toBe('form next')
  expect(Number(await ask('adapter_bytes()')) - before).toBeLessThan(2_000_000)
})
