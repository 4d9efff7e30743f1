import { execFile } from 'node:child_process'
import { cp, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { WIRE, wireOf } from '../../src/base/model/wire.js'
import { STORAGE_FORMAT } from '../../src/base/util/storage-format.js'
import {
  type ContractEvent,
  fromRecoveryPhrase,
  HotPocketClient,
  loadOrCreateKeyFile,
  verifyReceipt
} from '../../src/client/node.js'
import { unseal } from '../../src/client/seal.js'
import { adminRequest, type LedgerSummary, type NodeStatus } from '../../src/operator/admin-api/index.js'
import { fillIn, readPlace, sendRequest, USER } from '../helpers/admin-questions.js'
import { callCli, callJson } from '../helpers/call-cli.js'
import { runCli, runJson } from '../helpers/cli.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { HotPocketUser } from '../helpers/hotpocket-user.js'
import { IS_LONG } from '../helpers/long.js'
import { MAIN } from '../helpers/node-process.js'
import { PREVIOUS_RELEASE } from '../helpers/old-release.js'
import { findFreeRow } from '../helpers/ports.js'
import { needsLanguage } from '../helpers/projects.js'
import {
  askOverHttp,
  listReleases,
  type RunningNetwork,
  readReleaseSample,
  readReleaseSurface,
  startDevnet,
  tellOutcome,
  unpackRelease
} from '../helpers/release.js'
import { listSetAside } from '../helpers/set-aside.js'
import { findMissing } from '../helpers/surface.js'
import { User } from '../helpers/user.js'
import { waitUntil } from '../helpers/wait.js'

/** CI repeats the dearer tests for the previous release alone, so that it does not grow with each one. */
const isInDepth = (name: string): boolean => IS_LONG || PREVIOUS_RELEASE.name === `release 0.${name}`
/** Its data goes through every migration. */
const OLDEST = '1'

const startNetwork = (dir: string) => startDevnet(['--dir', dir], onCleanup)

/** Sends the inputs by way of each node, and compares the answers. */
async function expectAnswers({ userUrls }: RunningNetwork, answers: Record<string, string>): Promise<void> {
  const ask = async (url: string): Promise<void> => {
    const user = await User.connect([url])
    try {
      for (const [input, answer] of Object.entries(answers)) expect((await user.ask(`${input}\n`)).trim()).toBe(answer)
    } finally {
      await user.close()
    }
  }
  expect(userUrls).toHaveLength(4)
  await Promise.all(userUrls.map(ask))
}

/** A subscriber gets the stored events from the beginning, and the later ones from a cursor that it has saved. */
async function expectEvents({ userUrls }: RunningNetwork, events: ContractEvent[]): Promise<void> {
  const client = await HotPocketClient.connect(userUrls)
  onCleanup(() => client.close())
  for (const [cursor, wanted] of [
    [0, events],
    [events[0]?.cursor, events.slice(1)]
  ] as const) {
    const got: ContractEvent[] = []
    for await (const event of await client.subscribe('*', { cursor })) if (got.push(event) === wanted.length) break
    expect(got).toMatchObject(wanted)
  }
  await client.close()
}

async function expectOutcomes({ userUrls }: RunningNetwork, outcomes: Record<string, string>): Promise<void> {
  const client = await HotPocketClient.connect(userUrls)
  onCleanup(() => client.close())
  for (const [ticket, outcome] of Object.entries(outcomes))
    expect(await tellOutcome(client.outcome(ticket))).toBe(outcome)
  await client.close()
}

const awaitNewestWire = (node: string) =>
  waitUntil(
    'the newest wire version',
    async () => wireOf((await adminRequest(node, '/v1/config')).agreed) === WIRE.newest
  )

async function expectSound(dir: string, nodes: number): Promise<void> {
  for (let number = 1; number <= nodes; number++) {
    const node = join(dir, `node${number}`)
    expect(await callCli(['ledger', 'verify', node])).toMatchObject({ code: 0, stderr: '' })
    expect(listSetAside(join(node, 'hist'))).toEqual([])
    expect(await readFile(join(node, 'hist', 'format'), 'utf8')).toBe(`${STORAGE_FORMAT}\n`)
  }
}

describe.each(listReleases())('what release 0.%s has stored', (name) => {
  const { lastLedger, exported, answers, events = [], outcomes = {}, guests } = readReleaseSample(name)

  /** @param isRestored whether the second node is replaced by its backup */
  async function expectToGoOn(isRestored: boolean): Promise<void> {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'network')
    const second = join(dir, 'node2')
    if (isRestored) {
      const config = await readFile(join(second, 'cfg', 'hp.cfg'), 'utf8')
      await rm(second, { recursive: true })
      expect(await callCli(['restore', join(base, 'node2.hpb'), second])).toMatchObject({ code: 0 })
      expect(await readFile(join(second, 'cfg', 'hp.cfg'), 'utf8')).toBe(config)
    }
    const node = join(dir, 'node1')
    const [last] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--count', '1'])
    expect(last?.seq).toBe(lastLedger)
    const network = await startNetwork(dir)
    await waitUntil('the second node has every ledger', async () => {
      const { sync, seq } = await callJson<NodeStatus>(['status', second])
      return sync === 'synced' && seq >= lastLedger
    })
    await expectAnswers(network, answers)
    const [next] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--from', String(lastLedger + 1)])
    expect(next).toMatchObject({ seq: lastLedger + 1, prevHash: last?.hash })

    // Some answers describe agreed outputs, which come with the ledger after the last input.
    const { seq } = await callJson<NodeStatus>(['status', node])
    await waitUntil('the next ledger', async () => (await callJson<NodeStatus>(['status', node])).seq > seq)
    if (events.length > 0) await expectEvents(network, events)
    await expectOutcomes(network, outcomes)
    if (guests !== undefined) {
      expect((await adminRequest(node, '/v1/guests')).map(({ publicKey }) => publicKey)).toEqual(guests)
    }
    const faults: string[] = []
    for (const { shape, status, ...question } of readReleaseSurface(name).userAnswers ?? []) {
      const answer = await askOverHttp(network.userUrls[0] as string, question)
      expect(answer.status, JSON.stringify([question, answer.value])).toBe(status)
      faults.push(...findMissing(shape, answer.value, `${question.method} ${question.path}`))
    }
    const place = await readPlace(dir, base)
    for (const { shape, ...question } of readReleaseSurface(name).answers) {
      const answer = await sendRequest(node, fillIn(question, place))
      faults.push(...findMissing(shape, answer, `${question.method} ${question.path}`))
    }
    // If a validator abstains or is late, a receipt names a round's number in place of "unanimous".
    expect(faults.filter((fault) => !fault.includes('.next.attempt is no string'))).toEqual([])
    await awaitNewestWire(node)
    await expectAnswers(network, answers)
    await network.stop()
    await expectSound(dir, 4)
  }

  // Three of these four nodes go on as they are.
  if (isInDepth(name) || name === OLDEST)
    it('is a network that goes on with a node from its backup, and answers its operators and users as before', () =>
      expectToGoOn(true))

  if (IS_LONG) it('is a network that goes on as it is', () => expectToGoOn(false))

  it('is an export, which a directory without ledgers takes', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const file = join(base, 'ledgers.hpl')
    expect(await runCli(['ledger', 'verify', file])).toMatchObject({ code: 0 })
    const node = join(base, 'empty')
    await cp(join(base, 'network', 'node3'), node, { recursive: true })
    await rm(join(node, 'hist'), { recursive: true })
    expect(await runJson(['ledger', 'import', node, file])).toMatchObject({
      first: 1,
      last: exported,
      added: exported,
      tip: exported
    })
    expect(await callCli(['ledger', 'verify', node])).toMatchObject({ code: 0, stderr: '' })
  })
})

describe.each(['2'].filter(isInDepth))('what else release 0.%s has stored', (name) => {
  it('is a hotpocket network that goes on', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'hotpocket-network')
    const network = await startNetwork(dir)
    const user = await HotPocketUser.connect(network.userUrls[0] as string)
    expect((await user.ask('one more')).outputs).toEqual(['count 4'])
    await awaitNewestWire(join(dir, 'node1'))
    expect((await user.ask('and another')).outputs).toEqual(['count 5'])
    await user.client.close()
    await network.stop()
    await expectSound(dir, 3)
  })
})

describe.each(['3', '4', '5', '6', '7'].filter(isInDepth))('what else release 0.%s has stored', (name) => {
  it('is a network with a database, which goes on', needsLanguage('python'), async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'sqlite-network')
    const network = await startNetwork(dir)
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect(await client.request('three')).toEqual(['one', 'two', 'three'])
    await network.stop()
    await expectSound(dir, 1)
  })
})

describe.each(['5', '6', '7'].filter(isInDepth))('the counter that release 0.%s has stored', (name) => {
  it('still runs its job, and has its private event for its user', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const start = Math.floor(Date.now() / 1000)
    const network = await startNetwork(join(base, 'network'))
    const keyPair = fromRecoveryPhrase(USER.phrase)
    const client = await HotPocketClient.connect(network.userUrls, { keyPair })
    onCleanup(() => client.close())
    const { value: event } = await (await client.subscribe('whispered', { cursor: 0 }))[Symbol.asyncIterator]().next()
    expect(await unseal(event?.value as string, keyPair)).toBe(readReleaseSample(name).secret)
    await expect.poll(() => client.read<number>('rang'), { timeout: 120_000 }).toBeGreaterThanOrEqual(start)
    await network.stop()
  })
})

describe.each(['4', '5', '6', '7'].filter(isInDepth))('the adapted program that release 0.%s has stored', (name) => {
  it('keeps its random bytes', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'adapted-network')
    const network = await startNetwork(dir)
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect(await client.request('show')).toBe(readReleaseSample(name).throws)
    await network.stop()
    await expectSound(dir, 2)
  })
})

describe.each(['6', '7'].filter(isInDepth))('the node that release 0.%s has stored after a long absence', (name) => {
  it('has its ledgers from before the gap and its failed jobs, and so has its backup', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const { earlier, jobs } = readReleaseSample(name).absent ?? expect.unreachable()
    const restored = join(base, 'restored')
    expect(await callCli(['restore', join(base, 'absent', 'node4.hpb'), restored])).toMatchObject({ code: 0 })
    for (const node of [join(base, 'absent', 'node4'), restored]) {
      expect(await callJson(['ledger', 'verify', node])).toMatchObject({ ok: true, earlier })
      expect(await runJson(['query', node, '--jobs'])).toMatchObject(jobs)
    }
  })
})

describe('the bank that release 0.3 has stored', needsLanguage('python'), () => {
  const auditOf = (balance: number, payments: number) =>
    `sum 240000, balance ${balance}, rows ${payments}, payments ${payments}, names 2998, migrated 1`

  if (isInDepth('3'))
    it("goes on with a restored node, first on its own library and then on today's", async () => {
      const base = await makeTempDir()
      await unpackRelease('3', base, 'bank')
      const [dir, project] = [join(base, 'network'), join(base, 'project')]
      const nodes = [1, 2, 3, 4].map((number) => join(dir, `node${number}`))
      await rm(join(dir, 'node2'), { recursive: true })
      expect(await callCli(['restore', join(base, 'node2.hpb'), join(dir, 'node2')])).toMatchObject({ code: 0 })
      const network = await startNetwork(dir)
      const id = (await readFile(join(base, 'network.id'), 'utf8')).trim()
      const keyPair = await loadOrCreateKeyFile(join(base, 'user.key'))
      const client = await HotPocketClient.connect(network.userUrls, { keyPair, network: id })
      onCleanup(() => client.close())
      expect(await client.request('audit')).toBe(auditOf(160, 3))
      expect(await client.request('pay 5 2 40')).toBe('payment 4')
      await awaitNewestWire(join(dir, 'node1'))

      await callJson(['init', project, '--libraries'])
      expect(await callCli(['deploy', ...nodes, project, '--wait', '200'])).toMatchObject({ code: 0 })
      await expect(client.request('pay 6 2 101')).rejects.toThrow('the balance is too low')
      expect(await client.request('pay 6 2 50')).toBe('payment 5')
      const paid: unknown[] = []
      for await (const { value } of await client.subscribe('paid', { cursor: 0 })) if (paid.push(value) === 5) break
      expect(paid).toEqual([10, 20, 30, 40, 50])
      await client.close()
      for (const url of network.userUrls) {
        const reader = await HotPocketClient.connect(url)
        onCleanup(() => reader.close())
        await expect.poll(() => reader.read('audit'), { timeout: 60_000 }).toBe(auditOf(250, 5))
        await reader.close()
      }
      await network.stop()
      await expectSound(dir, 4)
    })

  it('has a receipt and an export that still verify', async () => {
    const base = await makeTempDir()
    await unpackRelease('3', base, 'bank')
    const network = (await readFile(join(base, 'network.id'), 'utf8')).trim()
    const proven = verifyReceipt(await readFile(join(base, 'receipt.json'), 'utf8'), { network })
    expect(proven).toMatchObject({ seq: 28, request: 'pay 4 2 30', answer: { payload: 'payment 3' } })
    expect(await callCli(['ledger', 'verify', join(base, 'ledgers.hpl')])).toMatchObject({ code: 0 })
    const node = join(base, 'network', 'node3')
    await rm(join(node, 'hist'), { recursive: true })
    expect(await callJson(['ledger', 'import', node, join(base, 'ledgers.hpl')])).toMatchObject({ first: 1 })
  })
})

describe('a project as init made it', () => {
  for (const [release, project, language] of [
    ['2', 'project', 'node'],
    ['2', 'pyproject', 'python'],
    ['3', 'project', 'node'],
    ['4', 'project', 'node'],
    ['5', 'project', 'node'],
    ['6', 'project', 'node'],
    ['7', 'project', 'node']
  ] as const) {
    if (!isInDepth(release)) continue
    it(`runs with the ${language} library of release 0.${release}`, needsLanguage(language), async () => {
      const base = await makeTempDir()
      await unpackRelease(release, base)
      const args = [MAIN, 'dev', '--once', '--nodes', '1', '--base-port', String(await findFreeRow(10))]
      const running = promisify(execFile)(process.execPath, args, { cwd: join(base, project) })
      running.child.stdin?.end('add 2\nadd 3\nadd many\nget')
      expect((await running).stdout).toBe('2\n5\nerror: send "add <1 to 1000>" or "get"\n5\n')
    })
  }
})
