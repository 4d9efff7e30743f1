import { expect, it } from 'vitest'
import { brief, openAdapted, prepareAdapted } from '../../helpers/adapted.ts'
import { runCli } from '../../helpers/cli.ts'

/** It keeps its sessions in a variable, and writes beside its code for a user who is logged in. */
const APP = `
const fs = require('fs')
const sessions = new Set()
require('http').createServer(({ url, headers }, response) => {
  if (url === '/login') {
    const cookie = 'id=' + require('crypto').randomUUID()
    sessions.add(cookie)
    fs.appendFileSync('logins', 'x')
    response.setHeader('set-cookie', cookie)
  } else if (url === '/fail') response.statusCode = 500
  else if (url !== '/timed' && !sessions.has(headers.cookie)) response.statusCode = 401
  else if (url === '/upload') try { fs.writeFileSync(__dirname + '/upload', '') } catch {}
  response.end(url === '/timed' ? String(process.hrtime.bigint()) : url)
}).listen(3000)`
const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }
const FILES = { 'bin/app.js': APP }
const LONG = { timeout: 300_000 }

async function check(sample: string[]) {
  const { project } = await prepareAdapted({ ...SERVER, sample }, FILES)
  return await runCli(['check', project, '--rounds', '1'], 280_000)
}

it('takes a GET of a path that writes only through a ledger', async () => {
  const { send, read, fileOf } = await openAdapted({ ...SERVER, adapteroptions: { writes: ['/login'] } }, FILES)
  expect(await read('GET /login?next=/')).toMatch(/^HTTP 405\n.*\nhp-adapter: writes\n/)
  expect((await send(['GET /login'])).answers.map(brief)).toEqual(['200 /login'])
  expect(fileOf('logins')).toBe('x')
})

it('check gets past a login, and so finds data beside the code', LONG, async () => {
  const { code, stdout } = await check(['GET /login', 'POST /upload', 'GET /profile'])
  expect([code, stdout]).toEqual([1, expect.stringContaining('put "data": ["bin/upload"]')])
  expect(stdout).toContain('no difference found')
})

it('check fails for a server that answers with an error', LONG, async () => {
  const { code, stdout } = await check(['POST /fail'])
  expect([code, stdout]).toEqual([1, expect.stringContaining('failed: the server answered with the status 500')])
})

it('check lets the answer to a read differ', LONG, async () => {
  const { code, stdout } = await check(['GET /timed'])
  expect(code, stdout).toBe(0)
})
