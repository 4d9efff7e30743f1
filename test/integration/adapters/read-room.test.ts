import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

/** Answers each path with its value in Python. */
const APP = `
import http.server, os, urllib.parse
fill = lambda path, megabytes: open(path, "wb").write(b"x" * megabytes * 2**20)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        text = str(eval(urllib.parse.unquote(self.path[1:])))
        self.send_response(200); self.end_headers(); self.wfile.write(text.encode())
    do_POST = do_GET
http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()`

async function open(adapteroptions = {}) {
  const json = { adapter: 'http', binary: 'python3', binargs: ['bin/app.py'], adapteroptions }
  const { node, send, read } = await openAdapted(json, { 'bin/app.py': APP }, { contractstatebytes: 40 * 2 ** 20 })
  return {
    post: (code: string) => send([`POST /${encodeURIComponent(code)}`]),
    get: (code: string, rest = '') => read(`GET /${encodeURIComponent(code)}${rest}`),
    listRoom: () => readdirSync(join(node.state.metaDir, 'replicas/reader-1/room'))
  }
}

describe('a sandboxed read', NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack()), () => {
  it("is held to the state's limit on the disk, and leaves nothing there that hinders the next", async () => {
    const { post, get, listRoom } = await open()
    await post('fill("large", 33)')
    expect([brief(await get('os.listdir()')), listRoom()]).toEqual([expect.stringMatching(/^200 .*large/), ['large']])
    expect(await get('os.mkdir("out"), fill("out/export", 30), os.chmod("out", 0o555)')).toContain('disk limit')
    expect.soft(listRoom()).toEqual([])
    expect(brief(await get('os.path.exists("out")'))).toBe('200 False')
  })

  it('sees the state where ledgers do, also once that has outgrown the memory, and may write by a stored path', async () => {
    const { post, get } = await open()
    const place = brief((await post('fill("file", 0) or os.path.abspath("file")')).answers[0] ?? '')
    expect(brief(await get('os.path.realpath("file")'))).toBe(place)
    expect(await get(`os.remove("${place.slice(4)}")`)).toContain('hp-adapter: writes')
    await post('fill("large", 33)')
    expect(brief(await get('os.path.realpath("file")'))).toBe(place)
    expect(brief(await get('os.path.islink("large"), os.listdir()'))).toBe("200 (False, ['file', 'large'])")
  })

  it('does not run out of memory for a log that every page writes', async () => {
    const { get } = await open({ disposable: ['*.log'] })
    for (let page = 0; page < 6; page++)
      expect(brief(await get('open("app.log", "ab").write(b"x" * 12_000_000)'))).toBe('200 12000000')
  })

  it('withholds its answer after a write that no ledger could take', async () => {
    const { get } = await open()
    const download = await get('fill("count", 0) or "12,34\\n" * 950_000', ' HTTP/1.1\nhp-part: first\n\n')
    expect.soft(brief(download)).toMatch(/^502 .*"state\/count".*"disposable"/)
    expect(await get('fill("café".encode("latin1"), 0)')).toContain('hp-adapter: writes')
    expect(brief(await get('os.listdir()'))).toBe('200 []')
  })
})
