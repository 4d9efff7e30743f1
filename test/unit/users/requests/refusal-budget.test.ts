import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeStep } from '../../../../src/base/codec/upload-steps.ts'
import { CLOCK_KEY } from '../../../../src/base/model/jobs.ts'
import { CONFIG_KEYS } from '../../../../src/config/keys.ts'
import type { InputSource } from '../../../../src/engine/mempool/types.ts'
import { Acceptance } from '../../../../src/users/requests/service/acceptance.ts'
import { BudgetedInputs, submitChecked } from '../../../../src/users/requests/service/budgeted.ts'
import { BudgetedUploads } from '../../../../src/users/requests/service/budgeted-uploads.ts'
import { type BudgetRefusal, RefusalBudget } from '../../../../src/users/requests/service/refusal-budget.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { USERS } from '../../storage/ledger/chain.ts'
import { PaperNetwork, utf8 } from './rig.ts'

const MIB = 1024 * 1024
const DAY_MS = 86_400_000
const HOME = '192.0.2.1'
const addressOf = (index: number): string => `10.0.${index >> 8}.${index & 255}`

/** The budget of a new node, in front of a program that the test plays. */
class Node {
  nowMs = 0
  isClosed = false
  isAdapted = false
  #count = 0
  readonly acceptance = new Acceptance({ isAdapted: () => this.isAdapted, outputBytes: () => 32 * MIB })
  readonly budget = new RefusalBudget({
    bytesPerDay: CONFIG_KEYS.pubmaxrefused.fallback as number,
    isIntegration: (user) => user === 'integration',
    refusesHuge: () => this.isClosed,
    now: () => this.nowMs
  })

  /** Each request has a new key, unless `user` is given. */
  admit(address: string, bytes: number, user = `key ${this.#count++}`, message = utf8('hello')) {
    return this.budget.admit({ user, address, bytes, messages: () => [message] })
  }

  send(kind: 'accepted' | 'refused', ...request: Parameters<Node['admit']>): BudgetRefusal | null {
    const admission = this.admit(...request)
    if (typeof admission !== 'function') return admission
    admission({ kind, answerBytes: 0 })
    return null
  }

  /** Returns the bytes that got in. */
  flood(address: string, bytes: number): number {
    let total = 0
    while (this.send('refused', address, bytes) === null) total += bytes
    return total
  }
}

describe('a flood of refused requests', () => {
  it.each([
    [1, 4],
    [300, 36]
  ])('from %i addresses adds at most %i MiB a day, while known and new users go on', (addresses, mostMiB) => {
    const node = new Node()
    node.send('accepted', addressOf(0), 100, 'member')
    const floodFor = (days: number): number => {
      let total = 0
      for (const endMs = node.nowMs + days * DAY_MS; node.nowMs < endMs; node.nowMs += DAY_MS / 8) {
        for (let index = 0; index < addresses; index++)
          total += node.flood(addressOf(index), 6 * MIB) + node.flood(addressOf(index), 15_000)
      }
      return total
    }
    expect(floodFor(1)).toBeLessThan((38 + mostMiB) * MIB)
    expect(floodFor(10) / 10).toBeLessThan(mostMiB * MIB)
    for (let index = 0; index < addresses; index++) node.flood(addressOf(index), 15_000)
    expect(node.send('refused', addressOf(0), 100)?.code).toBe('too_many')
    expect(node.send('refused', addressOf(0), 6 * MIB, 'member')).toBeNull()
    expect(node.send('refused', addressOf(0), 6 * MIB, 'integration')).toBeNull()
    expect(node.send('accepted', HOME, 1000, 'newcomer')).toBeNull()
    expect(node.send('accepted', HOME, 6 * MIB, 'newcomer')).toBeNull()
  })

  it('is told exactly when to try again', () => {
    const node = new Node()
    node.flood(HOME, 5 * MIB)
    const { reason, retryAfterMs = 0 } = node.send('refused', HOME, 5 * MIB) ?? {}
    expect(reason).toContain(`try again in ${retryAfterMs / 1000} s`)
    node.nowMs = retryAfterMs - 1001
    expect(node.send('refused', HOME, 5 * MIB)?.code).toBe('too_many')
    node.nowMs = retryAfterMs
    expect(node.send('refused', HOME, 5 * MIB)).toBeNull()
  })

  it('is bounded before its first answer', () => {
    const node = new Node()
    const admissions = Array.from({ length: 20 }, (_, index) => node.admit(addressOf(index), MIB))
    expect(admissions.slice(16)).toMatchObject(Array(4).fill({ code: 'busy' }))
    for (const settle of admissions) if (typeof settle === 'function') settle({ kind: 'not-stored' })
    expect(node.send('accepted', HOME, MIB)).toBeNull()
  })

  it('gains nothing from the networks of one IPv6 site', () => {
    const node = new Node()
    node.flood('2001:db8:1:1::1', MIB)
    expect(node.send('refused', '2001:db8:1:2::1', MIB)?.code).toBe('too_many')
  })

  it('ends for a user who is no longer accepted', () => {
    const node = new Node()
    node.send('accepted', HOME, 100, 'former')
    const codes = Array.from({ length: 6 }, () => node.send('refused', HOME, 6 * MIB, 'former')?.code)
    expect(codes).toEqual([...Array(4).fill(undefined), 'too_many', 'too_many'])
  })

  it.each([
    ['blank lines', utf8('\n\n')],
    ['the end of an upload that never began', encodeStep('0'.repeat(32), 'cancel 0')]
  ])('cannot hide behind %s', (_, message) => {
    const node = new Node()
    expect(node.send('accepted', HOME, 5 * MIB, 'stranger', message)).toBeNull()
    expect(node.send('accepted', HOME, 5 * MIB, 'stranger', message)?.code).toBe('too_many')
  })
})

it('accepted requests cost nothing, also from many keys at one address', () => {
  const node = new Node()
  const crowd = Array.from({ length: 8192 }, () => node.admit(HOME, 1000))
  expect(crowd.filter((each) => typeof each !== 'function')).toEqual([])
  for (let count = 0; count < 100; count++) expect(node.send('accepted', HOME, 6 * MIB)).toBeNull()
})

it('a stranger in a closed network must begin with a smaller request', () => {
  const node = new Node()
  node.isClosed = true
  expect(node.send('accepted', HOME, 3 * MIB, 'new')?.code).toBe('too_large')
  expect(node.send('accepted', HOME, 2 * MIB, 'new')).toBeNull()
  expect(node.send('accepted', HOME, 6 * MIB, 'new')).toBeNull()
})

const answered = (kind: 'text' | 'error' | 'json', text: string): Outcome => ({
  status: 'answered',
  seq: 1,
  answers: [{ kind, payload: utf8(text) }]
})

it.each<[string, boolean, Outcome]>([
  ['an answer', false, answered('text', 'done')],
  ['an expiry', false, { status: 'not_executed', code: 'expired', reason: '' }],
  ['no answer', true, { status: 'answered', seq: 1, answers: [null] }],
  ['a refusal', true, answered('error', 'members only')],
  ['the refusal of a line', true, answered('text', 'error: members only\n')],
  ['the refusal of a web server', true, answered('text', 'HTTP 401\n\n')],
  ['a failed execution', true, { status: 'not_executed', code: 'failed', reason: '' }],
  ['hanging up', true, { status: 'unknown', code: 'cancelled', reason: '' }]
])('a batch that ends with %s counts: %s', async (_, counts, outcome) => {
  const node = new Node()
  const { user, content } = new PaperNetwork().batch(USERS[0] as string, ['x'.repeat(MIB)])
  const submit = async ({ admit }: Submission) => {
    expect(admit?.()).toBeNull()
    return outcome
  }
  const checks = { ...node, gate: { isOn: false, pass: vi.fn() } }
  await submitChecked(checks, { user, content, origin: HOME } as Submission, { submit }, { submit })
  expect(node.send('accepted', HOME, MIB) !== null).toBe(counts)
})

it.each([
  ['done\n', true],
  ['error: members only\n', false],
  ['', true],
  ['\x1ea confirm hello\n\x1ea text done\n', true],
  ['\x1ea confirm hello\n\x1ea error no\n', false],
  ['news for all\nerror: members only\n', false],
  ['\x1ea json null\n', false],
  [null, false]
])('after an unsigned input with the output %j, another is taken: %s', (output, isTaken) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const inputs = new BudgetedInputs(new Node(), { submitInput: () => ({ taken: true, id: '' }) })
  const send = () => inputs.submit({ user: 'user', address: HOME } as InputSource, new Uint8Array(MIB))
  send()
  if (output === null) vi.runAllTimers()
  else inputs.answered({ user: 'user', seq: 1, origin: HOME, loss: undefined, output: utf8(output) })
  expect(send().taken).toBe(isTaken)
})

const CANCEL = `\x1ea request \xffhp-upload/1 ${'0'.repeat(32)} cancel 0\\n\n`

it.each([
  ['a frame that is answered with null', ['\x1ea request add\n'], '\x1ea json null\n', true],
  ['a line without an answer', ['add\n'], '', true],
  ['a frame without an answer', ['\x1ea request add\n'], '', false],
  ['a quoted refusal', ['\x1ea confirm hello\n'], '\x1ea confirm hello\n\x1ea error no\n', false],
  ['the rest of a cancel from another batch', [CANCEL.slice(20)], '\x1ea json null\n', false]
])('a raw batch with %s', async (_, texts, output, makesKnown) => {
  const { acceptance, budget } = new Node()
  const messages = texts.map((text) => Buffer.from(text, 'latin1'))
  const { user, content } = new PaperNetwork().batch(USERS[0] as string, messages, true)
  const answer = output === '' ? null : ({ kind: 'text', payload: utf8(output) } as const)
  const submit = async ({ admit }: Submission): Promise<Outcome> => {
    expect(admit?.()).toBeNull()
    return { status: 'answered', seq: 1, answers: messages.map(() => answer) }
  }
  const checks = { acceptance, budget, gate: { isOn: false, pass: vi.fn() } }
  await submitChecked(checks, { user, content, origin: HOME } as Submission, { submit }, { submit })
  expect(budget.isStranger({ user, address: HOME })).toBe(!makesKnown)
})

it('nobody may send as the clock', () => {
  const node = new Node()
  expect(node.send('accepted', HOME, 100, CLOCK_KEY)?.code).toBe('bad_signature')
  const inputs = new BudgetedInputs(node, { submitInput: () => ({ taken: true, id: '' }) })
  expect(inputs.submit({ user: CLOCK_KEY, address: HOME } as InputSource, utf8('hello')).taken).toBe(false)
})

it('silence makes nobody known if the outputs of its ledger may have had no room for an error', () => {
  const node = new Node()
  const inputs = new BudgetedInputs(node, { submitInput: () => ({ taken: true, id: '' }) })
  inputs.submit({ user: 'user', address: HOME } as InputSource, utf8('hello\n'))
  node.acceptance.noteOutputs(1, [{ user: 'others', content: new Uint8Array(25 * MIB) }])
  inputs.answered({ user: 'user', seq: 1, origin: HOME, loss: undefined, output: undefined })
  expect(node.budget.isStranger({ user: 'user', address: HOME })).toBe(true)
})

describe('an upload to an adapted server', () => {
  const TAKEN = answered('json', '{"received":0}')

  /** Returns a function that sends a step of a one-time user, and returns the code of the node's refusal. */
  function connect(node = new Node()) {
    node.isAdapted = true
    const uploads = new BudgetedUploads(node.budget, () => true)
    const checks = { ...node, budget: uploads, gate: { isOn: false, pass: vi.fn() } }
    return async (key: number, step: string, bytes: number, outcome: Outcome) => {
      const message = encodeStep(String(key).padStart(32, '0'), step, new Uint8Array(bytes))
      const { user, content } = new PaperNetwork().batch(USERS[0] as string, [message])
      const submit = async ({ admit }: Submission): Promise<Outcome> => {
        const refusal = admit?.()
        return refusal ? { status: 'refused', ...refusal } : outcome
      }
      const submission = { user, content, origin: HOME, isOneTime: true } as Submission
      const result = await submitChecked(checks, submission, { submit }, { submit })
      return result.status === 'refused' ? result.code : null
    }
  }

  it.each([
    ['accepted', 'end 0', answered('text', 'HTTP 201\n\n'), null],
    ['refused', 'end 0', answered('text', 'HTTP 401\n\n'), 'too_many'],
    ['cancelled', 'cancel 0', answered('json', 'null'), 'too_many']
  ])('of a stranger runs whole, and counts unless it is accepted: %s', async (_, step, outcome, next) => {
    const node = new Node()
    const send = connect(node)
    expect(await send(1, `begin ${3 * MIB}`, 0, TAKEN)).toBeNull()
    for (let count = 0; count < 3; count++) expect(await send(1, `piece ${count * MIB}`, MIB, TAKEN)).toBeNull()
    expect(await send(1, step, 0, outcome)).toBeNull()
    expect(node.budget.isStranger({ user: '', address: HOME, isOneTime: true })).toBe(next !== null)
    expect(await send(2, `begin ${3 * MIB}`, 0, TAKEN)).toBe(next)
  })

  it.each([
    ['has declared less', 'begin 1', TAKEN],
    ['was refused at its begin', `begin ${100 * MIB}`, answered('error', 'no uploads')]
  ])('that %s cannot store many pieces', async (_, begin, outcome) => {
    const send = connect()
    await send(1, begin, 0, outcome)
    const codes = []
    for (let count = 0; count < 5; count++) codes.push(await send(1, 'piece 0', MIB, TAKEN))
    expect(codes.at(-1)).toBe('too_many')
  })

  it('that is abandoned keeps others waiting only for a while', async () => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const send = connect()
    await send(1, `begin ${100 * MIB}`, 0, TAKEN)
    expect(await send(2, `begin ${100 * MIB}`, 0, TAKEN)).toBe('busy')
    vi.runAllTimers()
    expect(await send(2, `begin ${100 * MIB}`, 0, TAKEN)).toBeNull()
  })
})
