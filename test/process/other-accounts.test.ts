/** What another account on the machine could read: a node's folders, redirected output, command lines and core dumps. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, readFileSync, statSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runJson } from '../helpers/cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { MAIN } from '../helpers/node-process.ts'
import { HOST } from '../helpers/ports.ts'

const cluster = await Cluster.create({ contract: 'echo.sh', nodes: 1, config: { restrict: false } })
const node = cluster.node(0)
const folders = [node.dir, join(node.dir, 'hist')]
for (const folder of folders) chmodSync(folder, 0o755)
await cluster.startAll()

const modeOf = (path: string) => statSync(path).mode & 0o777

it('a start closes a directory that was open to others', () => {
  expect(folders.map(modeOf)).toEqual([0o700, 0o700])
})

it.each([
  ['backup "$DIR" -', 0o600],
  ['ledger export "$DIR" -', 0o600],
  ['invite "$DIR" --observer', 0o600],
  ['integration add "$DIR" shop', 0o600],
  ['backup "$DIR" "$DIR.hpb"', 0o644]
])('`%s > file` leaves the mode %i', (words, mode) => {
  const FILE = join(cluster.dir, words.replace(/\W/g, ''))
  const script = `umask 022; "$0" "$1" ${words} >"$FILE"`
  const env = { ...process.env, DIR: node.dir, FILE }
  const { status, stderr } = spawnSync('sh', ['-c', script, process.execPath, MAIN], { env })
  expect([status, modeOf(FILE)], String(stderr)).toEqual([0, mode])
  expect(statSync(FILE).size).toBeGreaterThan(0)
})

describe('a process', NEEDS_LINUX, () => {
  it('of a node leaves its memory out of a core dump', () => {
    expect(Number.parseInt(readFileSync(`/proc/${node.pid}/coredump_filter`, 'utf8'), 16)).toBe(0)
  })

  it('of `join` has no invitation in its command line while it waits', async () => {
    const silent = createServer((socket) => socket.on('error', () => {})).listen(0, HOST)
    await once(silent, 'listening')
    const address = `${HOST}:${(silent.address() as AddressInfo).port}`
    const { invitation } = await runJson<{ invitation: string }>([
      'invite',
      node.dir,
      '--observer',
      '--address',
      address
    ])
    const called = once(silent, 'connection')
    const child = spawn(process.execPath, [MAIN, 'join', join(cluster.dir, 'guest'), invitation], { stdio: 'ignore' })
    onTestFinished(() => {
      child.kill('SIGKILL')
      silent.close()
    })
    await called
    expect(readFileSync(`/proc/${child.pid}/cmdline`, 'utf8').replaceAll('\0', '')).toMatch(/^\S+ join$/)
  })
})
