/** A node that starts or stops holds its directory, and has no admin API. A missed backup meets it so after a boot. */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import { createContractDir } from '../../../src/config/index.ts'
import { adminRequest, createAdminServer } from '../../../src/operator/admin-api/index.ts'
import { TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { finishCli, startCli } from '../../unit/cli/run-cli.ts'
import { createFakeSource, HASH } from '../../unit/operator/admin-api/fake-source.ts'

let parent: string
let dir: string

beforeAll(async () => {
  parent = await mkdtemp(join(tmpdir(), 'hp-starting-'))
  dir = join(parent, 'node')
  const extra = { ip: '127.0.0.1', upnp: 'off', mdns: false, sandbox: 'off', roundtime: 100 }
  await createContractDir(dir, { binary: TRUE, peerport: await findFreePort(), pubport: await findFreePort(), extra })
  const node = startCli(['run', dir])
  const ended = finishCli(node)
  try {
    await waitUntil('a ledger', async () => ((await adminRequest(dir, '/v1/status').catch(() => null))?.seq ?? 0) > 0)
  } finally {
    node.kill()
    await ended
  }
})
afterAll(() => rm(parent, { recursive: true, force: true }))

/** Holds the directory as a node does, and returns once the command has found it so. */
async function meetNode(args: string[]) {
  const lock = await acquireNodeLock(dir)
  onTestFinished(() => lock.release())
  const command = startCli(args)
  onTestFinished(() => void command.kill('SIGKILL'))
  const ended = finishCli(command)
  const [note] = await once(command.stderr!, 'data')
  expect(String(note)).toBe('waiting for the node, which is starting or stopping\n')
  return { lock, command, ended }
}

describe.each([
  { name: 'backup', args: () => ['backup', dir, join(parent, 'backups'), '--keep', '14', '--json'], key: 'stateRoot' },
  { name: 'id', args: () => ['id', dir, '--json'], key: 'networkId' }
])('$name', ({ args, key }) => {
  it('asks a starting node once it answers', async () => {
    const { lock, ended } = await meetNode(args())
    const server = await createAdminServer({ dir, lock, source: createFakeSource(), log: pino({ level: 'silent' }) })
    const { code, out, err } = await ended.finally(() => server.stop())
    expect(code, err).toBe(0)
    expect(JSON.parse(out)[key]).toBe(HASH)
  })

  it('reads the directory of a stopping node once it has gone', async () => {
    const { lock, ended } = await meetNode(args())
    await lock.release()
    const { code, out, err } = await ended
    expect(code, err).toBe(0)
    expect(JSON.parse(out)[key]).toMatch(/^[0-9a-f]{64}$/)
    expect(JSON.parse(out)[key]).not.toBe(HASH)
  })
})

it('a command that cleans up on Ctrl-C can be stopped while it waits', async () => {
  const { command, ended } = await meetNode(['replay', dir])
  const pressing = setInterval(() => command.kill('SIGINT'), 500)
  const { err } = await ended.finally(() => clearInterval(pressing))
  expect(err).toContain('hp-p2p: stopped')
})
