import { it } from 'vitest'
import { buildPrevious, withNetwork } from '../../helpers/nodejs-change.ts'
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

it('an adapted server of the previous release changes from Node.js 24 to this one, and is upgraded', {
  ...NEEDS_CONDA,
  timeout: 1_200_000
}, async () => {
  const { main } = await buildPrevious()
  await withNetwork({ files: SERVER, nodejs: await installNode(24), main, path: '/' }, async (operators) => {
    await operators.changeAll(process.execPath)
    await operators.upgradeAll()
  })
})
