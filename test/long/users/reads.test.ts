import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { readUsage } from '../../../src/contract/process/process-tree.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { User } from '../../helpers/user.ts'

/** No limit is reached, and idle ledgers come only just after a start, so the tests alone decide what happens when. */
const LONG_MS = 600_000
const PATIENT = { roundtime: LONG_MS, exectimeout: LONG_MS, readtimeout: LONG_MS }

const read = async (user: User, script: string) => (await user.client.readRaw(script, { timeoutMs: LONG_MS })).text
const store = (value: string) => `printf ${value} > state/value; echo stored`
/** Logs `name`, and waits until the test makes a file of that name. */
const gate = (name: string) => `echo ${name} >&2; until [[ -e bin/${name} ]]; do sleep 0.1; done`

async function startAlone(cluster: Cluster): Promise<void> {
  await cluster.launchAll()
  await cluster.node(0).waitFor('ready', ({ sync }) => sync === 'synced')
}

describe.each(['on', 'off'])('reads with "sandbox": "%s"', async (sandbox) => {
  const config = { ...PATIENT, sandbox, reads: 'on', concurrentreads: 3, pubproxies: ['127.0.0.1'] }
  const cluster = await Cluster.create({ nodes: 1, contract: 'shell.sh', config })
  const at = (...parts: string[]) => join(cluster.node(0).dir, ...parts)
  const logged = () =>
    readdirSync(at('log'), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('stderr.log'))
      .map((name) => readFileSync(at('log', name), 'utf8'))
      .join('')
  const reached = (name: string, times = 1) => cluster.waitUntil(name, () => logged().split(name).length > times)
  const open = (name: string) => writeFileSync(at('bin', name), '')
  let user: User
  beforeAll(async () => {
    await startAlone(cluster)
    user = await cluster.connect(0)
  })

  it('tell the contract what they are, and make no ledger', async () => {
    expect(existsSync(at('hist/state/replicas'))).toBe(false)
    const list = JSON.parse((await read(user, 'echo "$list"')) as string)
    expect([list.readonly, Object.keys(list.user)]).toEqual([true, [user.key]])
    expect(await read(user, 'cat <&3')).toBe('')
    expect(user.outputs).toEqual([])
  })

  it('have logs that `logs --reads` prints', async () => {
    await read(user, 'echo looked >&2')
    expect((await callCli(['logs', at(), '--reads'])).stdout).toContain('stderr | looked')
  })

  it('see what was answered, even before its commit and after a crash', async () => {
    for (const value of ['one', 'two', 'three']) {
      await user.ask(store(value))
      expect(await read(user, 'cat state/value')).toBe(value)
    }
    const cut = expect(read(user, `echo pid $$ >&2; ${gate('orphan')}`)).rejects.toThrow()
    await reached('orphan')
    await cluster.node(0).kill()
    await cut
    await startAlone(cluster)
    if (sandbox === 'off') {
      const pid = Number(/pid (\d+)/.exec(logged())?.[1])
      await cluster.waitUntil('the end of the orphaned read', () => pid > 0 && (readUsage(pid)?.state ?? 'Z') === 'Z')
    }
    user = await cluster.connect(0)
    expect(await read(user, 'cat state/value')).toBe('three')
  })

  it('run beside a ledger, and see nothing of it', async () => {
    await user.ask(store('agreed'))
    const answer = user.ask(`${store('pending')}; ${gate('ledger')}`)
    await reached('ledger')
    expect(await read(user, 'cat state/value')).toBe('agreed')
    open('ledger')
    await answer
  })

  it('keep one state while ledgers and newer reads go on', async () => {
    await user.ask(store('old'))
    const slow = read(user, `cat state/value; ${gate('slow')}; cat state/value`)
    await reached('slow')
    for (const value of ['new', 'newer']) {
      await user.ask(store(value))
      expect(await read(user, 'cat state/value')).toBe(value)
    }
    open('slow')
    expect(await slow).toBe('oldold')
  })

  it('fail when they write, and leave no trace', async () => {
    await user.ask(store('kept'))
    // An address whose reads fail gets only one slot for a while.
    const writer = await cluster.connect(0, { from: '192.0.2.1' })
    for (const harm of ['echo x > state/value', 'mkfifo state/pipe', 'rm -r "$HOME/state"']) {
      await expect(read(writer, harm)).rejects.toMatchObject({ code: 'read_failed' })
      for (const each of [writer, user]) expect(await read(each, 'ls state; cat state/value')).toBe('value\nkept')
    }
    expect(await user.ask('ls state; cat state/value')).toBe('value\nkept')
  })

  it('that never end leave room for others, and go with their connection', async () => {
    const greedy = await cluster.connect(0, { from: '192.0.2.2' })
    const endless = Promise.allSettled(Array.from({ length: 5 }, () => read(greedy, gate('endless'))))
    await reached('endless', 2)
    expect(await read(user, 'printf served')).toBe('served')
    await greedy.close()
    await endless
    const both = Promise.all([read(user, gate('freed')), read(user, gate('freed'))])
    await reached('freed', 2)
    open('freed')
    await both
  })

  it('do not hold up a stop, which removes the replicas', async () => {
    const cut = expect(read(user, gate('last'))).rejects.toThrow()
    await reached('last')
    expect(await cluster.node(0).stop()).toBe('exit code 0')
    await cut
    expect(readdirSync(at('hist/state/replicas'))).toEqual([])
  })
})

async function startResident(...settings: string[]): Promise<User> {
  const binargs = [new URL('../../fixtures/contracts/resident.cjs', import.meta.url).pathname]
  const config = { ...PATIENT, sandbox: 'off', reads: 'on', concurrentreads: 1 }
  const program = { binary: process.execPath, binsettings: ['resident=true', ...settings] }
  const cluster = await Cluster.create({ nodes: 1, contract: 'shell.sh', binargs, config: { ...config, ...program } })
  await startAlone(cluster)
  return await cluster.connect(0)
}

const burst = (user: User, code: string) => Promise.all(Array.from({ length: 4 }, () => read(user, code)))

/** The reads of a group have no marks. */
async function waitForGroups(user: User): Promise<void> {
  while (!(await burst(user, 'return "marks" in ledger')).join().includes('false'));
}

it('reads of a resident program forget what one has written, and get their budget when a group hangs', async () => {
  const user = await startResident('budget=2000')
  await expect(read(user, 'globalThis.seen = true; fs.writeFileSync("state/value", "x")')).rejects.toThrow('wrote to')
  expect(await read(user, 'return globalThis.seen')).toBe('1')

  await waitForGroups(user)
  const answers = await burst(user, 'while (!("marks" in ledger)); return ledger.budget')
  expect(answers).toEqual(Array(4).fill(expect.stringMatching(/^\d+ 2000$/)))
})

it('a group of reads gets no more than one budget, even if that is less than the limit of groups', async () => {
  const user = await startResident('budget=100')
  const pause = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 160)'
  // A node that is held up may see a group's answers before its timer.
  let isEnded = false
  for (let attempt = 1; attempt <= 10 && !isEnded;) {
    await waitForGroups(user)
    const pid = (await read(user, 'return process.pid'))?.split(' ')[1]
    const once = `if (!("marks" in ledger)) globalThis.paused${attempt} ??= ${pause}`
    const answers = await burst(user, `${once}; return process.pid + " " + globalThis.paused${attempt}`)
    isEnded = answers.some((answer) => answer?.split(' ')[1] !== pid)
    // On a busy machine, the size of groups may have fallen to one again.
    if (answers.some((answer) => answer?.endsWith('timed-out'))) attempt++
  }
  expect(isEnded).toBe(true)
})

it.each([
  ['off for an old contract that nothing confines', { sandbox: 'off' }, 'set "reads": "on"'],
  ['ended at their time limit', { reads: 'on', readtimeout: 100 }, 'wall time limit of 100 ms']
])('reads are %s', async (_, config, words) => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'shell.sh', config })
  await expect(read(await cluster.connect(0), 'sleep 1000')).rejects.toThrow(words)
})
