import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { MIRROR_FOLDER } from '../../../src/adapters/options.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const NEEDS_LEDGER = expect.stringMatching(/^405 this request changes the state/)
const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }

describe('a program that has more files than /tmp can hold', NEEDS_SANDBOX, () => {
  const app = `
const fs = require('fs')
const { data } = require('./texts/deep/settings.js')
require('http').createServer(({ method, url }, response) => {
  if (method === 'POST' || url === '/scribble') fs.appendFileSync(data + '/note', url)
  if (method === 'POST') fs.writeFileSync('stored', data + '/note')
  const path = url.endsWith('.json') ? __dirname + url : fs.readFileSync('stored', 'utf8')
  response.end(fs.readFileSync(path))
}).listen(3000)`
  const files = {
    'bin/app.js': app,
    'bin/texts/deep/settings.js': "exports.data = require('path').join(__dirname, '../../data')",
    'bin/texts/a.json': 'text',
    ...Object.fromEntries(Array.from({ length: 600 }, (_, index) => [`bin/texts/${index}.js`, '']))
  }

  it.each([[{}], [{ local: ['bin/log/'] }]])('is copied once, and reads find its data, with %j', async (options) => {
    const json = { ...SERVER, data: ['bin/data/'], adapteroptions: options }
    const { dir, send, read } = await openAdapted(json, files, { sandboxtmpbytes: 4 << 20 })
    const copiedAt = () => statSync(join(dir, MIRROR_FOLDER, 'bin/texts/599.js'), { bigint: true }).ctimeNs
    await send([])
    const first = copiedAt()
    expect((await send(['POST /a'], { continues: false })).answers.map(brief)).toEqual(['200 /a'])
    await send([], { continues: false })
    expect(copiedAt()).toBe(first)
    const answers = [await read('GET /scribble'), await read('GET /'), await read('GET /texts/a.json')]
    expect(answers.map(brief)).toEqual([NEEDS_LEDGER, '200 /a', '200 text'])
  })
})

const KEEPS_NOTES_AT_HOME = `
const fs = require('fs')
process.chdir('/')
const notes = require('os').homedir() + '/.notes'
if (process.env.XDG_CACHE_HOME) fs.mkdirSync(process.env.XDG_CACHE_HOME)
require('http').createServer(({ url }, response) => {
  if (url !== '/') fs.appendFileSync(notes, url)
  response.end(fs.readFileSync(notes))
}).listen(3000)`
const OWN_HOME = ['-c', 'mkdir -p home; HOME=$PWD/home exec "$@"', 'sh', 'node', 'bin/app.js']

it.each([
  ['.notes', SERVER],
  ['home/.notes', { adapter: 'http', binary: 'sh', binargs: OWN_HOME }]
])('a home is replicated, without its caches: %s', NEEDS_SANDBOX, async (path, json) => {
  const { dir, send, read, fileOf } = await openAdapted(json, { 'bin/app.js': KEEPS_NOTES_AT_HOME })
  expect((await send(['POST /a'])).answers.map(brief)).toEqual(['200 /a'])
  expect([await read('GET /b'), await read('GET /')].map(brief)).toEqual([NEEDS_LEDGER, '200 /a'])
  expect([fileOf(path), readdirSync(join(dir, 'state'))]).toEqual(['/a', ['.hp-times', path.split('/')[0]]])
})
