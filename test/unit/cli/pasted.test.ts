import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EXIT } from '../../../src/cli/errors.ts'
import { formatInvitation, parseInvitation } from '../../../src/cli/operator/invitation-line.ts'
import { nodeAddress } from '../../../src/cli/options.ts'
import { readHex32 } from '../../../src/cli/terminal/pasted.ts'
import { createContractDir } from '../../../src/config/index.ts'
import {
  AdminError,
  type AdminSource,
  type ApprovalRequest,
  createAdminServer
} from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { quickDir } from '../../helpers/quick-dir.ts'
import { CONFIG, createFakeSource, HASH, KEY } from '../operator/admin-api/fake-source.ts'

const LINE = formatInvitation({
  networkId: HASH,
  inviter: KEY,
  addresses: ['/ip4/127.0.0.1/tcp/1/ws'],
  seed: Uint8Array.from({ length: 32 }, (_, index) => index * 7),
  expiresMs: 8e15
})
const wrap = (text: string, columns: number): string[] => text.match(new RegExp(`.{1,${columns}}`, 'g')) ?? []

async function startNode(source: Partial<AdminSource> = {}): Promise<string> {
  const base = await mkdtemp(join(quickDir(), 'hp-pasted-'))
  const dir = join(base, 'node')
  await createContractDir(dir)
  const server = await createAdminServer({ dir, source: createFakeSource(source), log: pino({ level: 'silent' }) })
  onTestFinished(async () => {
    await server.stop()
    await rm(base, { recursive: true, force: true })
  })
  return dir
}

it('white space around a pasted value does not matter', () => {
  const pad = (text: string) => `\ufeff ${text}\u00a0\r\n`
  expect(formatInvitation(parseInvitation(pad(LINE)))).toBe(LINE)
  expect(readHex32(pad(KEY.toUpperCase()))).toBe(KEY)
  expect(nodeAddress(pad('[::1]:22860'))).toBe('/ip6/::1/tcp/22860/ws')
})

it('an invitation that a mail has wrapped is refused with its cause', () => {
  expect(() => parseInvitation(wrap(LINE, 76).join('\n'))).toThrow('without line breaks')
})

it('nothing is guessed', () => {
  expect([`ed${KEY}`, `ed${KEY.slice(2)}`, `${KEY}00`, KEY.slice(1)].map(readHex32)).toEqual([
    KEY,
    `ed${KEY.slice(2)}`,
    null,
    null
  ])
  expect(() => nodeAddress('at node.example:22860')).toThrow('is not a node address')
  expect(() => parseInvitation(`“${LINE.slice(0, -1)}”`)).toThrow('incomplete')
})

describe('an error repeats no secret', { timeout: 60_000 }, () => {
  const SECRET_KEY = `${HASH}${KEY}`.replaceAll('a', '1')
  it.each([
    ['an invitation as the command', [LINE], LINE],
    ['an invitation as the directory', ['status', `“${LINE}”`], LINE],
    ['an invitation as an option', ['join', 'n', 'host:1', '--network', LINE], LINE],
    ['an invitation without its beginning', ['join', 'n', LINE.slice(12)], LINE],
    ['pieces of a cut invitation', ['unl', 'add', 'n', ...wrap(LINE.slice(0, 160), 40)], LINE],
    ['a secret key as a public key', ['unl', 'remove', 'n', SECRET_KEY], SECRET_KEY]
  ])('given %s', async (_, argv, secret) => {
    const { code, stderr } = await callCli(argv)
    expect([code === 0, stderr]).toEqual([false, expect.stringMatching(/^hp-p2p: .*\((hidden|an invitation)\)/)])
    for (const piece of wrap(secret, 12).slice(0, -1)) expect(stderr).not.toContain(piece)
  })
})

it('`unl add` of several keys asks the other nodes although one is down', { timeout: 60_000 }, async () => {
  const asked: string[][] = []
  const addValidators: AdminSource['addValidators'] = async ({ keys }) => {
    asked.push(keys)
    return keys.map(() => ({ outcome: 'pending', change: null, notes: [] }))
  }
  const up = await startNode({ addValidators })
  const down = join(up, '../down')
  await createContractDir(down)
  const { code, stdout, stderr } = await callCli(['unl', 'add', down, up, KEY, HASH])
  expect(asked).toEqual([[KEY, HASH]])
  expect(stdout).toContain(`add validator ${HASH}`)
  expect([code, stderr]).toEqual([EXIT.notReachable, expect.stringContaining(down)])
})

describe('a node of release 0.12', { timeout: 60_000 }, () => {
  const source = createFakeSource()
  const status = () => ({ ...source.status(), version: '0.12.0' })
  const lack = (): never => {
    throw new AdminError('not-found', 'there is no operation at this path')
  }

  it('is named as the reason why `unl add` of several keys and `forget-votes` fail', async () => {
    const dir = await startNode({ status, addValidators: lack, forgetVotes: lack })
    const { code, stderr } = await callCli(['unl', 'add', dir, KEY, HASH])
    expect([code, stderr]).toEqual([EXIT.failed, expect.stringMatching(/release 0\.12.*one by one/)])
    expect((await callCli(['forget-votes', dir])).stderr).toMatch(/release 0\.12.*stop it/)
  })

  it.each(['remove', 'renew'])('is not asked to %s an integration, whose key or events it would lose', async (verb) => {
    const change = vi.fn()
    const dir = await startNode({ status, integrations: { ...source.integrations, [verb]: change } })
    const { code, stderr } = await callCli(['integration', verb, dir, 'erp'])
    expect([code, stderr]).toEqual([EXIT.failed, expect.stringMatching(/release 0\.12.*restart it/)])
    expect(change).not.toHaveBeenCalled()
  })

  it('is asked for at most 100 requests at a time', async () => {
    const searchRequests = vi.fn().mockResolvedValue({ requests: [], next: null })
    const dir = await startNode({ status, searchRequests })
    expect((await callCli(['requests', dir, '--count', '500'])).code).toBe(0)
    expect(searchRequests.mock.calls).toEqual([[{ count: 100 }]])
  })
})

describe('`unl remove` without a quorum', { timeout: 60_000 }, () => {
  const config = () => ({
    ...CONFIG,
    agreed: { ...CONFIG.agreed, unl: [KEY, HASH] },
    quorum: { ...CONFIG.quorum, present: 1, needed: 2 },
    reachesQuorum: false
  })

  it('points to `status`, and not to --force', async () => {
    const approve = () => Promise.reject(new AdminError('refused', 'the network would halt'))
    const { stderr } = await callCli(['unl', 'remove', await startNode({ config, approve }), HASH])
    expect(stderr).toContain('no quorum: `hp-p2p status`')
    expect(stderr).not.toContain('--force')
  })

  it('says so too if the approval is taken', async () => {
    const asked: ApprovalRequest[] = []
    const approve: AdminSource['approve'] = async (request) => {
      asked.push(request)
      return { outcome: 'pending', change: null, notes: [] }
    }
    const { code, stderr } = await callCli(['unl', 'remove', await startNode({ config, approve }), ` ${HASH}\n`])
    expect([code, stderr, asked]).toMatchObject([
      0,
      expect.stringContaining('no quorum: `hp-p2p status`'),
      [{ wish: { key: HASH } }]
    ])
  })
})
