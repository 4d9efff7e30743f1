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
