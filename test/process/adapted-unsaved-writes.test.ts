/** With no options, a write that an adapted server has confirmed survives all that would not kill the bare server. */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { MEMORY_LINE } from '../../src/base/model/server-memory.ts'
import { brief, openAdapted } from '../helpers/adapted.ts'
import { skipFor } from '../helpers/needs.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'

const ON_SIGTERM = "process.on('SIGTERM', () => { save(); process.exit() })"
/** A paused server waits for none of its timers until it has woken up, which takes a while on a busy machine. */
const WAKES_SLOWLY = "process.on('SIGCONT', () => { for (let count = 0; count < 2e8; count++); })"
const STOPPED = 'saves only when it is stopped'

/** The server adds each path but / to its data, and answers with all of it. @param then runs after that */
async function open(setup: string, then = '', json = {}, keys = {}) {
  const app = `
const fs = require('fs')
let data = fs.existsSync('data') ? fs.readFileSync('data', 'utf8') : ''
const save = () => fs.writeFileSync('data', data)
${setup}
require('http').createServer(({ url }, response) => {
  if (url !== '/') {
    data += url
    ${then}
  }
  response.end(data)
}).listen(3000)`
  const opened = await openAdapted(
    { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], ...json },
    { 'bin/app.js': app },
    keys
  )
  /** Sends each message in a ledger of its own, and returns the last answer. */
  async function ask(...messages: string[]): Promise<string> {
    let answer = ''
    for (const message of messages) answer = (await opened.send([message])).answers.map(brief).join()
    return answer
  }
  return { ...opened, ask }
}

describe('a server that saves late', skipFor(findTracingLack()), () => {
  it('keeps what an earlier ledger has left in its memory when it is stopped for a write', async () => {
    const { ask, fileOf } = await open(`${ON_SIGTERM}; setInterval(() => {}, 3600e3)`)
    expect(await ask('POST /one', 'GET /redeem', 'POST /two')).toBe('200 /one/redeem/two')
    expect(fileOf('data')).toBe('/one/redeem/two')
  })

  it('is awaited once its shutdown has saved a write, although it saves others at once', async () => {
    const { ask, send, fileOf } = await open(ON_SIGTERM, "if (url === '/file') fs.writeFileSync('file', '')")
    await ask('POST /file', 'POST /one')
    await send([], { renews: 'common' })
    await ask('POST /file', 'POST /two')
    expect(fileOf('data')).toBe('/file/one/file/two')
  })

  const TOUCH = "fs.writeFileSync('touched', '')"

  it.each([
    ['the first write', ['POST /one?text=apples'], false],
    ['a restart', ['GET /', 'POST /one?text=apples'], true]
  ])('is awaited from %s on if it saves only a part of a write at once', async (_, messages, restarts) => {
    const { ask, send, fileOf } = await open(ON_SIGTERM, TOUCH)
    await ask(...messages)
    if (restarts) await send([], { renews: 'common' })
    await ask('GET /', 'POST /two')
    expect(fileOf('data')).toBe('/one?text=apples/two')
  })

  it('is not stopped for writes that it saves at once and again as it ends', async () => {
    const { ask, send, node } = await open(ON_SIGTERM, "fs.appendFileSync('journal', url)")
    await ask('POST /one?text=apples', 'POST /two?text=pears')
    await send([], { renews: 'common' })
    await ask('POST /three?text=plums')
    expect(node.runner.lostMemory).not.toContain(STOPPED)
  })

  it('is not stopped for a search because it writes the same data again as it ends', async () => {
    const { ask, send, node } = await open(ON_SIGTERM, "if (url === '/search') data = data.slice(0, -7); else save()")
    await ask('POST /one', 'POST /search')
    await send([], { renews: 'common' })
    await ask('GET /', 'POST /search')
    expect(node.runner.lostMemory).not.toContain(STOPPED)
  })

  it.each([
    ['alone', ''],
    ['and on SIGTERM', ON_SIGTERM]
  ])('keeps its memory after a restart has shown that it saves by a timer %s', async (_, setup) => {
    const { ask, send, fileOf, node } = await open(`setInterval(save, 30_000); ${setup}`)
    await ask('GET /', 'POST /one')
    await send([], { renews: 'common' })
    await ask('GET /', 'POST /two')
    expect(fileOf('data')).toBe('/one/two')
    expect(node.runner.lostMemory).not.toContain(STOPPED)
  })

  it('is rehearsed for its own writes, whatever users make it print', async () => {
    const { ask, node, dir } = await open(
      '',
      "if (url === '/print') console.error(fs.readFileSync('../bin/text', 'utf8'))"
    )
    await ask('GET /', 'POST /one')
    const named = node.runner.untriedWrites
    const line = /.*writes for a rehearsal.*/.exec(await node.takePrinted())?.[0] ?? ''
    expect(line).toContain(named?.start)
    writeFileSync(join(dir, 'bin/text'), line.replace(named?.start ?? '', '0'.repeat(64)))
    expect(await ask('GET /print')).toBe('200 /one/print')
    expect(node.runner.untriedWrites).toEqual(named)
  })

  it('names a few writes of each route for a rehearsal', async () => {
    const { ask, node } = await open('', "if (url === '/file') save()")
    await ask('POST /file', 'POST /file')
    expect(node.runner.untriedWrites).toBeNull()
    await ask('POST /notes/1', 'POST /notes/2', 'POST /notes/3', 'POST /tags')
    expect(node.runner.untriedWrites).toMatchObject({ keys: Array(2).fill(expect.stringMatching(/^unsaved/)) })
  })

  it('has a short timer awaited after a GET that no read has tried', async () => {
    const { ask, fileOf } = await open('', 'setTimeout(save, 1000)')
    await ask('GET /redeem')
    expect(fileOf('data')).toBe('/redeem')
  })

  it('has a write refused that only an hourly timer would save, also after a page', async () => {
    const { ask } = await open('', 'setTimeout(save, 3600e3)')
    expect(await ask('POST /one')).toMatch(/^502 .*more than a minute later/)
    expect(await ask('POST /')).toBe('200 ')
    expect(await ask('GET /', 'POST /two')).toMatch(/^502 .*more than a minute later/)
  })

  it.each([
    ['on SIGTERM', ON_SIGTERM, ''],
    ['by a timer', '', 'setTimeout(save, 20_000)']
  ])('saves a write that looks like a login before it answers, %s', async (_, setup, then) => {
    const { ask, fileOf } = await open(setup, then)
    await ask('POST /one', 'POST /register {"password": "a"}')
    expect(fileOf('data')).toBe('/one/register')
  })

  it('is not stopped for a login, whose session would end with it', async () => {
    const then = "if (url === '/login') { response.setHeader('set-cookie', 'id=12345678'); session = 'open' }"
    const { ask, fileOf } = await open(`let session = 'none'; ${ON_SIGTERM}`, `${then} else data += session`)
    await ask('POST /one', 'POST /login password=a', 'POST /two')
    expect(fileOf('data')).toBe('/onenone/login/twoopen')
  })

  it('awaits a write whose path merely contains the word of a login, beside one that saves at once', async () => {
    const { ask, fileOf } = await open(ON_SIGTERM, "if (url === '/now') fs.writeFileSync('now', '')")
    await ask('POST /one', 'POST /now')
    for (const path of ['/catalog-in', '/design-index', '/sessions']) {
      await ask(`POST ${path}`)
      expect(fileOf('data')).toContain(path)
    }
  })

  it('is stopped for a write that renews its cookie, although the path looks like that of a login', async () => {
    const { ask, fileOf } = await open(
      ON_SIGTERM,
      "if (url !== '/one') response.setHeader('set-cookie', 'id=12345678')"
    )
    await ask('POST /one')
    for (const [path, body] of [
      ['/catalog-in', 'pw=a'],
      ['/login/register', 'pw=a'],
      ['/change-login', 'pw=a'],
      ['/wiki/Login', 'text=a']
    ]) {
      await ask(`POST ${path} ${body}`)
      expect(fileOf('data')).toContain(path)
    }
  })

  it('has its timer awaited on any number of routes', async () => {
    const then = "if (url === '/file') fs.writeFileSync('file', ''); else setTimeout(save, 20_000)"
    const { ask, send, fileOf } = await open('', then)
    await ask('POST /one', 'POST /file')
    const names = Array.from(
      { length: 64 },
      (_, index) => `POST /${'a'.repeat(1 + (index % 8))}/${'b'.repeat(1 + (index >> 3))}`
    )
    for (const name of names) await send([name])
    await ask('POST /last')
    expect(fileOf('data')).toMatch(/\/last$/)
  })

  it('has its timer awaited after any number of requests that had nothing to save', async () => {
    const then =
      "if (url === '/file') fs.writeFileSync('file', ''); else if (url.endsWith('add')) setTimeout(save, 20_000)"
    const { ask, fileOf } = await open('setInterval(() => {}, 1000)', then)
    await ask('POST /?add', 'POST /file', ...Array<string>(4).fill('POST /api?find'), 'POST /api?add')
    expect(fileOf('data')).toMatch(/api\?add$/)
  })

  it('is awaited if it leaves a pause between two saves, which it measures by the wall clock', async () => {
    const setup = `let [saved, savedAt] = [data, 0]
      setInterval(() => {
        if (data === saved || Date.now() < savedAt + 1500) return
        [saved, savedAt] = [data, Date.now()]
        save()
      }, 500)`
    const { ask, fileOf } = await open(setup)
    await ask('POST /one', 'POST /two')
    expect(fileOf('data')).toBe('/one/two')
  })

  it('is not stopped in a quiet spell while a timer may still save', async () => {
    const { ask, send, fileOf } = await open(`setInterval(save, 3600e3); ${WAKES_SLOWLY}`)
    await ask('GET /', 'POST /one')
    await send([], { minutes: 1 })
    await send([], { minutes: 61 })
    expect(fileOf('data')).toBe('/one')
  })

  it('keeps its memory from write to write after a background job has run before a restart', async () => {
    const job = "setInterval(() => fs.writeFileSync('job', ''), 50_000)"
    const { ask, send } = await open(job, "if (url === '/file') fs.writeFileSync('file', '')")
    await ask('POST /file', 'POST /search')
    await send([], { renews: 'common' })
    expect(await ask('POST /first', 'POST /second')).toBe('200 /first/second')
  })

  it('gets its flush of five minutes before a restart, although it saves other writes at once', async () => {
    const then = "if (url === '/file') fs.writeFileSync('file', '')"
    const { ask, send, fileOf } = await open('setInterval(save, 300_000)', then)
    await ask('POST /file', 'POST /note')
    await send([], { renews: 'common' })
    expect(fileOf('data')).toBe('/file/note')
  })

  it('gets its hourly save in a restart with timers, and is refused from then on', async () => {
    const { ask, send, fileOf } = await open('setInterval(save, 3600e3)')
    await ask('GET /', 'POST /?apples', 'POST /a')
    await send([], { renews: 'timers' })
    expect(fileOf('data')).toBe('/?apples/a')
    expect(await ask('POST /?pears')).toMatch(/^502 .*more than a minute later/)
  })

  it('gets its hourly save beside a route that saves at once, which is still served', async () => {
    const then = "if (url === '/file') fs.appendFileSync('file', 'x')"
    const { ask, send, fileOf } = await open('setInterval(save, 3600e3)', then)
    await ask('GET /', 'POST /file', 'POST /?apples')
    await send([], { renews: 'timers' })
    expect(fileOf('data')).toBe('/file/?apples')
    expect(await ask('POST /file')).toMatch(/^200/)
    expect(await ask('POST /?pears')).toMatch(/^502 .*more than a minute later/)
    expect(await ask('POST /file')).toMatch(/^200/)
    expect(fileOf('file')).toBe('xxx')
  })

  it.each([5, 30])(
    'keeps a save that is due in the drain of a restart with timers, after an hour and %i s',
    async (seconds) => {
      const { ask, send, fileOf, dir } = await open(`setInterval(save, 3600e3 + ${seconds}e3)`)
      await ask('GET /', 'POST /?apples')
      // The stop has the time of the ledger before it.
      await send([], { minutes: 60 })
      expect(existsSync(join(dir, 'state/data'))).toBe(false)
      await send([], { minutes: 60, renews: 'timers' })
      expect(fileOf('data')).toBe('/?apples')
    }
  )

  it('gets its hourly save after a job has replaced a file beside its code', async () => {
    const job =
      "fs.writeFileSync(__dirname + '/job.tmp', 'done'); fs.renameSync(__dirname + '/job.tmp', __dirname + '/job')"
    const setup = `setInterval(save, 3600e3); setTimeout(() => { ${job} }, 20 * 60e3); ${WAKES_SLOWLY}`
    const { ask, send, fileOf } = await open(setup, '', { data: ['bin/job'] })
    await ask('GET /', 'POST /?apples')
    await send([], { renews: 'timers' })
    expect(fileOf('data')).toBe('/?apples')
  })

  it('runs no timer that comes long after its distant save', async () => {
    const { ask, send, fileOf } = await open(
      "setInterval(save, 20 * 60e3); setTimeout(() => save(data = ''), 45 * 60e3)"
    )
    await ask('GET /', 'POST /?apples')
    await send([], { renews: 'timers' })
    expect(fileOf('data')).toBe('/?apples')
  })

  it.each([
    ['has no word', 'data', ['POST /a']],
    ['is not stored by it', "'a report'", ['POST /file', 'POST /?apples']],
    ['shares only a flag with it', "'failed: false'", ['POST /file', 'POST /?exact=false']],
    ['repeats a word that is stored', "fs.readFileSync('file')", ['POST /file?apples', 'POST /?apples']]
  ])('has no distant job taken for the save of a search that %s', async (_, report, messages) => {
    const job = `setInterval(() => fs.writeFileSync('report', ${report}), 6 * 3600e3)`
    const { ask, send, dir } = await open(job, "if (url.startsWith('/file')) fs.writeFileSync('file', url)")
    await ask('GET /', ...messages)
    await send([], { renews: 'timers' })
    expect(existsSync(join(dir, 'state/report'))).toBe(false)
    expect(await ask('GET /', 'POST /?pears')).toBe('200 /?pears')
  })

  it('keeps no early expiry for which a lying node has asked', async () => {
    const expiry = "if (data !== '') setTimeout(() => fs.writeFileSync('data', ''), 3600e3)"
    const { ask, send, fileOf } = await open(expiry, "if (url === '/paste') save()")
    await ask('POST /paste')
    await send([], { renews: 'common' })
    await ask('GET /', 'POST /?apples')
    await send([], { renews: 'timers' })
    expect([fileOf('data'), await ask('GET /')]).toEqual(['/paste', '200 /paste'])
  })

  it('may compute for longer than a request as it saves before a restart', async () => {
    const setup = `process.on('SIGTERM', () => {
      fs.writeFileSync('data', 'half')
      while (!fs.existsSync('../bin/go'));
      save()
      process.exit()
    })`
    const { ask, send, fileOf, dir } = await open(setup, '', { adapteroptions: { timeout: 2 } })
    await ask('GET /', 'POST /one')
    const restart = send([], { renews: 'common' })
    await delay(3000)
    writeFileSync(join(dir, 'bin/go'), '')
    await restart
    expect(fileOf('data')).toBe('/one')
  })

  it('saves before it is restarted for holding too much, and that is reported', async () => {
    const fill = "if (url === '/one') fs.writeFileSync('/tmp/large', Buffer.alloc(14 << 20))"
    const { ask, node } = await open(ON_SIGTERM, fill, {}, { sandboxtmpbytes: 16 << 20 })
    expect(await ask('GET /', 'POST /one', 'GET /')).toBe('200 /one')
    expect(node.runner.lostMemory).toContain('three quarters')
  })

  it('leaves no half-written file when its shutdown does not end', async () => {
    const setup = "process.on('SIGTERM', () => { fs.writeFileSync('data', 'half'); for (;;); })"
    const { ask, send, fileOf } = await open(setup, 'save()', { adapteroptions: { timeout: 2 } }, { exectimeout: 8000 })
    await ask('GET /', 'POST /one')
    await send([], { renews: 'common' })
    expect(fileOf('data')).toBe('/one')
  })

  it('is reported if the execution in which it has saved is discarded', async () => {
    const { ask, send, node } = await open(ON_SIGTERM)
    await ask('GET /', 'POST /one')
    await send([], { renews: 'common' })
    await send([], { continues: false })
    expect(node.runner.lostMemory).toContain('are lost')
  })

  it('is known to the node after a mere GET, whatever users make it print', async () => {
    const { ask, node } = await open(
      ON_SIGTERM,
      `if (url === '/print') console.error(${JSON.stringify(`${MEMORY_LINE}none`)})`
    )
    await ask('GET /redeem')
    expect(node.runner.serverMemory).not.toBe('none')
    await ask('GET /print')
    expect(node.runner.serverMemory).not.toBe('none')
  })
})
