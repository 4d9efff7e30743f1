import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { askLsof, findTcpListeners } from '../../../src/adapters/machine.ts'
import { NEEDS_LINUX, needs } from '../../helpers/needs.ts'

const readPaths = vi.hoisted((): string[] => [])

/** Linux before April 2026 leaves a Multipath TCP socket on IPv6 out of these counts. Go's servers listen on one. */
vi.mock('node:fs', async (original) => {
  const real = (await original()) as typeof import('node:fs')
  const readFileSync = (...args: Parameters<typeof real.readFileSync>) => {
    readPaths.push(String(args[0]))
    const content = real.readFileSync(...args)
    return String(args[0]).startsWith('/proc/net/sockstat') ? String(content).replace(/inuse \d+/g, 'inuse 0') : content
  }
  return { ...real, readFileSync }
})

it("a server's port is found also if the kernel does not count its socket", NEEDS_LINUX, async () => {
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  expect(findTcpListeners([process.pid])).toContainEqual({ host: '127.0.0.1', port })
})

const NEEDS_LSOF = needs('lsof', spawnSync('lsof', ['-v']).error === undefined)

it('lsof finds the same ports as /proc, also beside a process that has none', NEEDS_LSOF, async () => {
  const servers = [0, 0].map((port) => createServer().listen(port, '127.0.0.1'))
  const idle = spawn('cat')
  onTestFinished(() => void [idle.kill(), servers.map((server) => server.close())])
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const pids = [process.pid, idle.pid as number]
  expect(askLsof(pids)).toEqual(findTcpListeners(pids))
  expect([askLsof(pids).length >= 2, askLsof([])]).toEqual([true, []])
})

it('the slow tables are not read for a server that has only Unix sockets so far', NEEDS_LINUX, async () => {
  // Node.js makes a child's pipes of Unix sockets.
  const server = spawn('cat')
  onTestFinished(() => void server.kill())
  await once(server, 'spawn')
  readPaths.length = 0
  expect(findTcpListeners([server.pid as number])).toEqual([])
  expect(readPaths).not.toContain('/proc/net/tcp')
})
