import { it } from 'vitest'
import { withNetwork } from '../../helpers/nodejs-change.ts'
import { installNode, NEEDS_CONDA } from '../../helpers/sqlite-builds.ts'
import type { Tree } from '../../helpers/trees.ts'

/** Node.js adds the header `Date` by itself. */
const SERVER: Tree = {
  'contract.json': JSON.stringify({ adapter: 'http', binary: 'node', binargs: ['bin/app.cjs'] }),
  'bin/app.cjs': `const [fs, crypto] = [require('node:fs'), require('node:crypto')]
require('node:http').createServer((request, response) => request.resume().on('end', () => {
  const drawn = [new Date(), Math.random(), crypto.randomUUID(), crypto.randomBytes(8).toString('hex')]
  fs.appendFileSync('notes', JSON.stringify(drawn) + '\\n')
  const count = fs.readFileSync('notes', 'utf8').split('\\n').length - 1
  response.setHeader('content-type', 'application/json').end(JSON.stringify({ count, drawn }))
})).listen(8000)`
}

it('a network with an adapted server changes from Node.js 20 to 24, node by node', {
  ...NEEDS_CONDA,
  timeout: 1_200_000
}, async () => {
  const next = await installNode(24)
  await withNetwork({ files: SERVER, nodejs: await installNode(20), path: '/' }, (each) => each.changeAll(next))
})
