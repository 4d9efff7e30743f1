import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { makeTempDir } from '../helpers/cluster.ts'
import { fetchPatiently } from '../helpers/fetch-patiently.ts'
import { MAIN } from '../helpers/node-process.ts'
import { writeTree } from '../helpers/trees.ts'

/** Each POST adds its path to the notes, before it may go wrong. The table of mounts differs between nodes. */
const SERVER = `
const fs = require('fs')
require('http').createServer(({ method, url }, response) => {
  if (method === 'GET') return response.end(fs.readFileSync('notes'))
  if (url === '/late') return response.end(), void setTimeout(() => fs.appendFileSync('notes', url), 600)
  fs.appendFileSync('notes', url === '/random' ? '/' + fs.readFileSync('/proc/self/mountinfo') : url)
  if (url === '/crash') process.exit(1)
  if (url !== '/hang') response.end()
}).listen(3000)`

it('a request that hangs, crashes or differs under an adapter costs only itself, in a large state', async () => {
  const json = { adapter: 'http', adapteroptions: { timeout: 6 }, binary: 'node', binargs: ['bin/app.js'] }
  const files = { 'contract.json': JSON.stringify(json), 'bin/app.js': SERVER, 'state/large': '' }
  const project = writeTree(await makeTempDir(), files)
  truncateSync(join(project, 'state/large'), 17 * 1024 * 1024)
  const devnet = spawn(process.execPath, [MAIN, 'devnet', '-n', '2', '--json', '--contract', project])
  onTestFinished(async () => void (devnet.kill() && (await once(devnet, 'close'))))
  let printed = ''
  for await (const line of createInterface(devnet.stdout)) {
    printed += line
    if (/^\S*}$/.test(line)) break
  }
  const nodes: { userUrl: string; dir: string }[] = JSON.parse(printed).nodes
  const urls = nodes.map(({ userUrl }) => userUrl.replace('ws', 'http'))
  const post = async (path: string, node = 0) =>
    (await fetchPatiently(`${urls[node % urls.length]}${path}`, { method: 'POST' })).status

  const honest = ['/late']
  expect(await post('/late')).toBe(200)
  expect(readFileSync(join(nodes[0]?.dir ?? '', 'state/notes'), 'utf8')).toBe('/late')
  for (const [path, status] of Object.entries({ '/hang': 504, '/crash': 502, '/random': 409 })) {
    const paths = [0, 1, 2, 3].map((index) => `/good${honest.length + index}`)
    honest.push(...paths)
    const statuses = await Promise.all(paths.toSpliced(2, 0, path).map(post))
    expect(statuses).toEqual([200, 200, status, 200, 200])
  }
  await post('/last')
  for (const url of urls) {
    // A server that has stayed is not ended in order to undo a request that only hangs.
    const isCertain = (note: string) => note !== '/last' && note !== '/hang'
    const notes = (await (await fetchPatiently(url)).text()).match(/\/\w+/g)?.filter(isCertain)
    expect(notes?.sort()).toEqual(honest.sort())
  }
})
