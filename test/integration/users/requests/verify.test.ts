import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeConsensusConfig, plainOutputsRootOf } from '../../../../src/base/codec/index.ts'
import { blake3Hex, type Signer } from '../../../../src/base/crypto/index.ts'
import type { Receipt, UserOutput } from '../../../../src/base/model/index.ts'
import { ANSWERS_KEY } from '../../../../src/base/model/reserved-keys.ts'
import { checkReceipt, ReceiptError, type VerifyOptions } from '../../../../src/client/receipts/verify.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { input, SIGNERS, USERS } from '../../../unit/storage/ledger/chain.ts'
import { configOf, PaperNetwork, signersOf, utf8 } from '../../../unit/users/requests/rig.ts'

const [ALICE, BOB, CAROL] = USERS as [string, string, string]
const PROGRAM = blake3Hex(utf8('a program'))

/** `proven`, or the code of the refusal. */
function verdictOf(receipt: unknown, options: VerifyOptions): string {
  try {
    checkReceipt(receipt, options)
    return 'proven'
  } catch (error) {
    if (error instanceof ReceiptError) return error.code
    throw error
  }
}

/** All that a receipt proves. Whose keys the proof rests on depends on its milestones. */
const factsOf = (receipt: unknown, options: VerifyOptions) => ({ ...checkReceipt(receipt, options), restsOn: [] })

type Place = (string | number)[]
const valueAt = (root: unknown, place: Place): unknown =>
  place.reduce((value, key) => (value as Record<string, unknown> | undefined)?.[key], root)

function placesIn(value: unknown, place: Place = []): Place[] {
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([key, inner]) => [[...place, key], ...placesIn(inner, [...place, key])])
}

/** A copy with another value in one place; undefined removes it. */
function withValue(receipt: Receipt, place: Place, value: unknown): unknown {
  const copy = structuredClone(receipt)
  const [parent, key] = [valueAt(copy, place.slice(0, -1)) as Record<string, unknown>, place.at(-1) as string]
  if (value === undefined && Array.isArray(parent)) parent.splice(Number(key), 1)
  else parent[key] = value
  return JSON.parse(JSON.stringify(copy))
}

/** Values that keep the form as far as possible, so that they get past the parser. */
function neighboursOf(value: unknown, spot: number): unknown[] {
  if (typeof value === 'number') return [value + 1, value - 1, String(value)]
  if (Array.isArray(value)) return [value.toReversed(), [...value, value.at(-1) ?? '']]
  if (typeof value !== 'string') return [{ ...(value as object), note: 'paid' }, null]
  const at = spot % Math.max(1, value.length)
  const changed = value.slice(0, at) + (value[at] === 'a' ? 'b' : 'a') + value.slice(at + 1)
  return [
    changed,
    `${value} `,
    value.toUpperCase(),
    value.replace(/^L/, 'R'),
    value.replace(/=+$/, ''),
    value === 'unanimous' ? 0 : '',
    'error'
  ]
}

const validators = fc.subarray(SIGNERS, { minLength: 1, maxLength: 5 })
const history = fc.record({
  first: validators,
  steps: fc.array(
    fc.record({
      kind: fc.constantFrom('unl', 'unl', 'threshold', 'deploy', 'recovery'),
      signers: validators,
      hasSummary: fc.boolean()
    }),
    { maxLength: 4 }
  ),
  batches: fc.array(
    fc.record({
      user: fc.constantFrom(ALICE, BOB),
      messages: fc.array(
        fc.oneof(fc.constantFrom('pay 5', 'no', 'hush', '\ufeff\ufffd'), fc.uint8Array({ maxLength: 4 })),
        { minLength: 1, maxLength: 3 }
      ),
      isRaw: fc.boolean()
    }),
    { minLength: 2, maxLength: 3 }
  ),
  isUnanimous: fc.boolean(),
  spot: fc.nat()
})

/** Plays a history. The same requests run before its changes and after them. */
async function play(
  { first, steps, batches, isUnanimous, spot }: typeof history extends fc.Arbitrary<infer T> ? T : never,
  name: string
) {
  const network = new PaperNetwork(configOf(first), name)
  const recoveries: string[] = []
  const ask = async () => {
    const ran = network.run(
      batches.map(({ user, messages, isRaw }) => network.batch(user, isRaw ? messages.slice(0, 1) : messages, isRaw))
    )
    const { unl, threshold } = network.config
    network.close(isUnanimous && unl.length >= 4 && threshold === 67 ? { isUnanimous } : { round: spot % 200 })
    return await network.receipts(ran)
  }
  const early = await ask()
  for (const { kind, signers, hasSummary } of steps) {
    network.hasSummaries = hasSummary
    const { config } = network
    const changes = {
      unl: { unl: configOf(signers).unl },
      threshold: { threshold: 167 - config.threshold },
      deploy: { program: network.tip.hash }
    }
    if (kind === 'recovery') {
      const { hash, header } = network.recover(signers)
      recoveries.push(`${header.seq}:${hash}`)
    } else network.close({ config: { ...config, ...changes[kind] } })
  }
  return { early, late: await ask(), options: { network: network.id, recoveries } }
}

describe('a receipt', () => {
  it('of this format verifies for good', () => {
    const receipt = readFileSync(new URL('../../../fixtures/receipt.json', import.meta.url), 'utf8')
    const proven = checkReceipt(receipt, { network: new PaperNetwork().id })
    expect(proven).toMatchObject({ request: 'pay 5', answer: { payload: 'PAY 5' } })
  })

  it('says what it proves, also from its JSON', async () => {
    const network = new PaperNetwork()
    network.close({ config: { ...network.config, program: PROGRAM } })
    network.close({ config: configOf(SIGNERS.slice(1, 5), { program: PROGRAM }) })
    const receipt = await network.receiptOf(ALICE, 'pay 5')
    expect(checkReceipt(JSON.stringify(receipt), { network: network.id.toUpperCase() })).toEqual({
      network: network.id,
      contractId: 'a contract',
      program: PROGRAM,
      seq: 3,
      timeMs: 1_700_000_003_000,
      user: ALICE,
      id: receipt.id,
      request: 'pay 5',
      isRaw: false,
      answer: { kind: 'text', payload: 'PAY 5' },
      validators: network.config.unl,
      signers: configOf(SIGNERS.slice(2, 5)).unl,
      restsOn: expect.any(Array),
      recovery: null
    })
    expect(() => checkReceipt(receipt, {} as VerifyOptions)).toThrow(/network, the id/)
  })

  it('stays small: deploys and changes that were undone add no milestone', async () => {
    const network = new PaperNetwork()
    for (const signers of [SIGNERS.slice(0, 5), SIGNERS.slice(0, 4), SIGNERS.slice(0, 4), SIGNERS.slice(1, 5)])
      network.close({ config: configOf(signers, { program: network.tip.hash }) })
    const receipt = await network.receiptOf(ALICE, 'pay 5')
    expect(receipt.ledger.milestones).toHaveLength(1)
    expect(verdictOf(receipt, { network: network.id })).toBe('proven')
    expect(JSON.stringify(receipt).length).toBeLessThan(2200)
  })

  it('is told from the receipt of another request with the same words', async () => {
    const network = new PaperNetwork()
    const batches = [network.batch(ALICE, ['pay 5', 'pay 5']), network.batch(ALICE, ['pay 5'])]
    const ran = network.run(batches)
    network.close()
    const expected = { user: ALICE, content: batches[0]?.content as Uint8Array, index: 1 }
    const verdicts = (await network.receipts(ran)).map((receipt) =>
      verdictOf(receipt, { network: network.id, expect: expected })
    )
    expect(verdicts).toEqual(['other_request', 'proven', 'other_request'])
  })

  it('cannot move bytes between request and answer, or hide them in half a character', async () => {
    const network = new PaperNetwork()
    const receipt = await network.receiptOf(ALICE, '\ufffd 12')
    const verdict = (over: object) => verdictOf({ ...receipt, ...over }, { network: network.id })
    expect(verdict({ request: { text: '\ufffd 12\ufffd' }, answer: { kind: 'text', text: ' 12' } })).toBe('altered')
    expect(verdict({ raw: true })).toBe('altered')
    expect(verdict({ request: { text: '\ud800 12' } })).toBe('malformed')
    expect(verdict({ request: { base64: Buffer.from('\ufffd 12').toString('base64') } })).toBe('malformed')
    expect(verdict({ paid: true })).toBe('malformed')
  })

  it('is refused as the bytes of a file, with a remedy', () => {
    expect(() => checkReceipt(Buffer.from('{}'), { network: PROGRAM })).toThrow('as text')
  })

  it('holds nothing of others, and no hash that confirms a guess about them', async () => {
    const network = new PaperNetwork()
    const ran = network.run([
      network.batch(ALICE, ['mine', 'also mine']),
      network.batch(BOB, ['his secret']),
      input(CAROL, 'hers')
    ])
    const next = network.close({ users: [BOB], result: { stateRoot: blake3Hex(utf8('a later state')) } })
    const [receipt, sibling] = (await network.receipts(ran)) as [Receipt, Receipt]
    const texts = placesIn(receipt)
      .map((place) => valueAt(receipt, place))
      .filter((value) => typeof value === 'string')
    const decoded = texts.flatMap((text) => [
      Buffer.from(text),
      Buffer.from(text, 'hex'),
      Buffer.from(text, 'base64'),
      Buffer.from(text.slice(1), 'base64')
    ])
    const { usersHash, inputsHash, prevHash, proposals, result } = next.header
    const hidden = [
      BOB,
      CAROL,
      sibling.id,
      usersHash,
      inputsHash,
      prevHash,
      result.stateRoot,
      ...proposals,
      ...ran.ledger.inputs.map(({ id }) => id)
    ]
    for (const secret of [
      ...hidden.map((hex) => Buffer.from(hex, 'hex')),
      ...['also', 'ALSO', 'secret', 'hers'].map((word) => Buffer.from(word))
    ])
      expect(Buffer.concat(decoded).includes(secret)).toBe(false)

    // The same requests and answers give other siblings under another nonce, and another rest after other proposals.
    const [one, two] = [new PaperNetwork(), new PaperNetwork()]
    two.batch(BOB, ['uses up a nonce'])
    const [first, second] = [one, two].map((paper) => paper.run([paper.batch(BOB, ['a', 'b'])]).answers.record.path(0))
    expect(first).not.toEqual(second)
    const restAfter = (proposals: number) => {
      const paper = new PaperNetwork()
      const { outputs } = paper.run([paper.batch(ALICE, ['hush']), input(CAROL, 'hers')], { proposals })
      expect((outputs[0] as UserOutput).user).toBe(ANSWERS_KEY)
      return plainOutputsRootOf(outputs)
    }
    expect(restAfter(3)).not.toBe(restAfter(4))
  })
})

describe('a forged receipt', () => {
  const verdictWith = async (next: Parameters<PaperNetwork['close']>[0], config = configOf(SIGNERS.slice(0, 4))) => {
    const network = new PaperNetwork(config)
    return verdictOf(await network.receiptOf(ALICE, 'pay 5', next), { network: network.id })
  }

  it('fails without a quorum', async () => {
    expect(await verdictWith({ signers: SIGNERS.slice(0, 2) })).toBe('unsigned')
    expect(await verdictWith({ signers: [] })).toBe('unsigned')
    expect(await verdictWith({ signers: SIGNERS.slice(0, 3) }, configOf(SIGNERS.slice(0, 4), { threshold: 100 }))).toBe(
      'unsigned'
    )
  })

  it('fails with prevotes that did not close the ledger', async () => {
    expect(await verdictWith({ isUnanimous: true })).toBe('proven')
    expect(await verdictWith({ isUnanimous: true, signers: SIGNERS.slice(0, 3) })).toBe('unsigned')
    expect(await verdictWith({ isUnanimous: true, proposals: 3 })).toBe('unsigned')
    expect(await verdictWith({ isUnanimous: true }, configOf(SIGNERS.slice(0, 3)))).toBe('unsigned')
  })

  it('fails if the next ledger did not keep the execution', async () => {
    expect(await verdictWith({ result: { status: 'void' } })).toBe('altered')
  })

  it("fails if a few of today's validators pose as the quorum of an earlier UNL", async () => {
    const [founder] = SIGNERS as [Signer]
    const network = new PaperNetwork(configOf([founder]))
    network.close({ config: configOf(SIGNERS.slice(0, 4)) })
    // The honest founder precommits a ledger that never closes.
    const receipt = await network.receiptOf(ALICE, 'pay 5', { signers: [founder] })
    const next = { ...receipt.ledger.next, signatures: receipt.ledger.next.signatures.filter(Boolean) }
    const shortened = { ...receipt.ledger, milestones: [], next }
    const config = Buffer.from(encodeConsensusConfig(network.config)).toString('base64')
    expect(verdictOf({ ...receipt, ledger: shortened }, { network: network.id })).toBe('altered')
    expect(verdictOf({ ...receipt, ledger: { ...shortened, config } }, { network: network.id })).toBe('unsigned')
  })

  it('fails if strangers make themselves validators', async () => {
    const strangers = configOf(SIGNERS.slice(3, 7))
    const forged = new PaperNetwork()
    forged.close({ config: strangers, signers: SIGNERS.slice(3, 4) })
    const receipt = await forged.receiptOf(ALICE, 'pay 5')
    const options = { network: forged.id }
    expect(verdictOf(receipt, options)).toBe('unsigned')
    const config = receipt.ledger.milestones[0]?.config as string
    expect(verdictOf({ ...receipt, ledger: { ...receipt.ledger, milestones: [], config } }, options)).toBe('unsigned')

    const real = new PaperNetwork()
    real.close({ config: configOf(SIGNERS.slice(0, 5)) })
    const milestones = (await real.receiptOf(BOB, 'x')).ledger.milestones.map((milestone) => ({ ...milestone, config }))
    expect(verdictOf({ ...receipt, ledger: { ...receipt.ledger, milestones } }, options)).toBe('altered')
  })

  it('fails with the genesis of the forger', async () => {
    const real = new PaperNetwork()
    const forged = new PaperNetwork(configOf(SIGNERS.slice(6)))
    forged.tip = { ...forged.tip, header: { ...forged.tip.header, networkId: real.id } }
    expect(verdictOf({ ...(await forged.receiptOf(ALICE, 'pay 5')), network: real.id }, { network: real.id })).toBe(
      'other_network'
    )
  })

  it("can be made with a former quorum's keys, and fails if today's validators are named", async () => {
    const [real, forged] = [new PaperNetwork(), new PaperNetwork()]
    real.close({ config: configOf(SIGNERS.slice(3, 7)) })
    const receipt = await forged.receiptOf(ALICE, 'never sent')
    const options = { network: real.id, validators: real.config.unl }
    expect(verdictOf(receipt, { network: real.id })).toBe('proven')
    expect(verdictOf(receipt, options)).toBe('other_validators')
    expect(verdictOf(await real.receiptOf(ALICE, 'pay 5'), options)).toBe('proven')
  })

  it('fails if the founder, who is still among the named validators, signs alone', async () => {
    const [real, forged] = [
      new PaperNetwork(configOf(SIGNERS.slice(0, 1))),
      new PaperNetwork(configOf(SIGNERS.slice(0, 1)))
    ]
    real.close({ config: configOf(SIGNERS.slice(0, 4)) })
    const options = { network: real.id, validators: real.config.unl }
    const receipt = await forged.receiptOf(ALICE, 'never sent')
    expect(verdictOf(receipt, options)).toBe('other_validators')
    expect(verdictOf(receipt, { ...options, validators: [] })).toBe('other_validators')
    real.close({ config: configOf(SIGNERS) })
    expect(verdictOf(await real.receiptOf(ALICE, 'after the UNL has grown'), options)).toBe('proven')
  })
})

describe('a recovery', () => {
  it('counts only for whoever names it, and refuses the branch that it gave up', async () => {
    const [network, lost] = [new PaperNetwork(), new PaperNetwork()]
    const before = await network.receiptOf(ALICE, 'before')
    await lost.receiptOf(ALICE, 'before')
    const ran = network.run([network.batch(ALICE, ['last'])])
    const { hash, header } = network.recover(SIGNERS.slice(5))
    const receipts = [
      before,
      (await network.receipts(ran))[0],
      await network.receiptOf(ALICE, 'after'),
      await lost.receiptOf(ALICE, 'given up')
    ]
    const verdicts = (...recoveries: string[]) =>
      receipts.map((receipt) => verdictOf(receipt, { network: network.id, recoveries }))
    expect(verdicts(hash)).toEqual(['recovery', 'proven', 'proven', 'recovery'])
    expect(verdicts()).toEqual(['proven', 'recovery', 'recovery', 'proven'])
    expect(verdicts(PROGRAM)).toEqual(['recovery', 'recovery', 'recovery', 'recovery'])
    expect(verdicts(`${header.seq}:${hash}`)).toEqual(['proven', 'proven', 'proven', 'abandoned'])
    expect(() => checkReceipt(receipts[2], { network: network.id })).toThrow(hash)
  })

  it('cannot be left out', async () => {
    const network = new PaperNetwork()
    const kept = signersOf(network.config)
    const { hash } = network.recover(kept)
    network.close({ config: { ...network.config, threshold: 100 } })
    const receipt = await network.receiptOf(ALICE, 'after')
    const ledger = { ...receipt.ledger, milestones: receipt.ledger.milestones.slice(1) }
    expect(verdictOf(receipt, { network: network.id, recoveries: [hash] })).toBe('proven')
    expect(verdictOf({ ...receipt, ledger }, { network: network.id })).toBe('malformed')
  })
})

describe('in random histories', () => {
  it('every receipt verifies, and none that is altered or has a part of another', {
    timeout: IS_LONG ? 600_000 : 120_000
  }, async () => {
    const property = fc.property(history, async (drawn) => {
      const { early, late, options } = await play(drawn, 'ours')
      const foreign = await play(drawn, 'theirs')
      const honest = [...early, ...late]
      for (const receipt of honest) expect(verdictOf(receipt, options)).toBe('proven')
      expect(new Set(honest.map(({ id }) => id)).size).toBe(honest.length)
      const index = drawn.spot % late.length
      const receipt = late[index] as Receipt
      const donors = [early[index], late[(index + 1) % late.length], foreign.late[index]]
      const genuine = JSON.stringify(receipt)
      for (const place of placesIn(receipt)) {
        const values = [
          undefined,
          ...neighboursOf(valueAt(receipt, place), drawn.spot),
          ...donors.map((donor) => valueAt(donor, place))
        ]
        for (const value of values) {
          const altered = withValue(receipt, place, value)
          if (JSON.stringify(altered) === genuine || verdictOf(altered, options) !== 'proven') continue
          // A milestone can be spared if the validators before it have also signed the next one.
          expect(`${place.join('.')} = ${JSON.stringify(value)}`).toMatch(/^ledger\.milestones\.\d+ = undefined$/)
          expect(factsOf(altered, options)).toEqual(factsOf(receipt, options))
        }
      }
      expect(verdictOf({ ...foreign.late[index], network: options.network }, options)).toBe('other_network')
    })
    await fc.assert(property, { seed: 35, numRuns: IS_LONG ? 200 : 8, endOnFailure: true })
  })
})
