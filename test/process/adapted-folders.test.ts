import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { brief, openAdapted } from '../helpers/adapted.js'
import { skipFor } from '../helpers/needs.js'
import { findSandboxLack } from '../helpers/sandbox-lack.js'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }

it('a read finds the data beside code that has more files than /tmp can hold', NEEDS_SANDBOX, async () => {
  const app = `
const fs = require('fs')
const { data } = require('./lib/settings.js')
require('http').createServer(({ method, url }, response) => {
  if (method === 'POST') fs.writeFileSync(data + '/note', 'kept')
  const path = url === '/' ? data + '/note' : __dirname + url
  response.end(fs.existsSync(path) ? fs.readFileSync(path) : 'missing')
}).listen(3000)`
  const texts = Array.from({ length: 600 }, (_, index) => [`bin/texts/${index}.json`, 'text'])
  const files = {
    'bin/app.js': app,
    'bin/lib/settings.js': "exports.data = require('path').join(__dirname, '../data')",
    ...Object.fromEntries(texts)
  }
  const { send, read } = await openAdapted({ ...SERVER, data: ['bin/data/'] }, files, { sandboxtmpbytes: 4 << 20 })
  expect((await send(['POST /'])).answers.map(brief)).toEqual(['200 kept'])
  expect([await read('GET /'), await read('GET /texts/599.json')].map(brief)).toEqual(['200 kept', '200 text'])
})

it("the manual's command gives a program a home that is replicated", NEEDS_SANDBOX, async () => {
  const manual = readFileSync(new URL('../../docs/adapters.md', import.meta.url), 'utf8')
  const command = JSON.parse(`{${/`("binary": .*HOME=.*?)`/.exec(manual)?.[1]}}`)
  const app = `
const fs = require('fs')
process.chdir('/')
const notes = require('os').homedir() + '/.notes'
require('http').createServer(({ url }, response) => {
  if (url !== '/') fs.appendFileSync(notes, url)
  response.end(fs.readFileSync(notes))
}).listen(3000)`
  const { send, read, fileOf } = await openAdapted({ adapter: 'http', ...command }, { 'bin/app.js': app })
  expect((await send(['POST /a'])).answers.map(brief)).toEqual(['200 /a'])
  expect([await read('GET /b'), await read('GET /')].map(brief)).toEqual(['200 /a/b', '200 /a'])
  expect(fileOf('home/.notes')).toBe('/a')
})
