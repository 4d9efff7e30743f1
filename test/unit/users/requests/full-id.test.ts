import { describe, expect, it } from 'vitest'
import { configHashOf } from '../../../../src/base/codec/index.ts'
import type { ConsensusConfig, Receipt } from '../../../../src/base/model/index.ts'
import { parseNetworkId } from '../../../../src/base/model/network-id.ts'
import { readNetworkId } from '../../../../src/cli/options.ts'
import { hideSecrets } from '../../../../src/cli/terminal/pasted.ts'
import { checkReceipt, ReceiptError, verifyReceipt } from '../../../../src/client/receipts/verify.ts'
import { checkNamedValidators } from '../../../../src/governance/join/named-validators.ts'
import { ConfigDates } from '../../../../src/storage/ledger/config-dates.ts'
import { type LedgerStore, LedgerStoreError } from '../../../../src/storage/ledger/index.ts'
import { SIGNERS, USERS } from '../../storage/ledger/chain.ts'
import { configOf, PaperNetwork } from './rig.ts'

const [ALICE] = USERS as [string]
const keysOf = (...places: number[]) => places.map((place) => SIGNERS[place]!)
const unlOf = (...places: number[]) => configOf(keysOf(...places))

/** A network that has had these configs, one in each ledger. Two of them agree as far as their configs do. */
function through(first: ConsensusConfig, ...later: ConsensusConfig[]): PaperNetwork {
  const network = new PaperNetwork(first)
  for (const config of later) network.close({ config })
  return network
}

async function fullIdOf(network: PaperNetwork): Promise<string> {
  const dates = await ConfigDates.read(network as unknown as LedgerStore, network.genesis.config, network.config)
  return dates.fullIdOf(network.id)
}

function verdictOf(receipt: Receipt, network: string, recoveries: string[] = []): string {
  try {
    return `rests on ${verifyReceipt(receipt, { network, recoveries }).restsOn.length}`
  } catch (error) {
    if (error instanceof ReceiptError) return error.code
    throw error
  }
}

const GROWTH = [unlOf(0), unlOf(0, 1), unlOf(0, 1, 2), unlOf(0, 1, 2, 3)] as const

describe('a full id', () => {
  it('refuses what the founder signs alone, and the bare id proves nothing', async () => {
    const [real, forged] = [through(...GROWTH), through(unlOf(0))]
    const id = await fullIdOf(real)
    const receipt = await forged.receiptOf(ALICE, 'never sent')
    expect(verdictOf(receipt, id)).toBe('other_validators')
    expect(verdictOf(receipt, real.id)).toBe('other_validators')
    expect(() => readNetworkId(real.id)).toThrow('founder')
    const genuine = await real.receiptOf(ALICE, 'pay 5')
    expect([verdictOf(genuine, id), verdictOf(genuine, real.id)]).toEqual(['rests on 3', 'other_validators'])
    expect(verifyReceipt(genuine, { network: real.id, validators: real.config.unl }).restsOn).toHaveLength(3)
    expect(verifyReceipt(genuine, { network: id.toUpperCase() }).network).toBe(real.id)
  })

  it('refuses a founder who invents later ledgers and validators', async () => {
    const forged = through(unlOf(0))
    for (let count = 0; count < 5; count++) forged.close()
    forged.close({ config: unlOf(0, 4, 5, 6) })
    const id = await fullIdOf(through(...GROWTH))
    expect(verdictOf(await forged.receiptOf(ALICE, 'never sent'), id)).toBe('other_validators')
  })

  it('refuses a real milestone of its validators from before its time', async () => {
    const id = await fullIdOf(through(unlOf(0, 1, 2, 3), unlOf(4), unlOf(0, 1, 2, 3)))
    const forged = through(unlOf(0, 1, 2, 3), unlOf(4))
    for (let count = 0; count < 5; count++) forged.close()
    expect(verdictOf(await forged.receiptOf(ALICE, 'never sent'), id)).toBe('other_validators')
  })

  it('stays good when all its validators have been replaced, and a deploy does not change it', async () => {
    const network = through(...GROWTH)
    const id = await fullIdOf(network)
    network.close({ config: { ...network.config, program: network.tip.hash } })
    expect(await fullIdOf(network)).toBe(id)
    network.close({ config: unlOf(4, 5, 6) })
    expect(verdictOf(await network.receiptOf(ALICE, 'pay 5'), id)).toBe('rests on 3')
  })

  it('refuses the sole survivor of a recovery, and follows a later recovery that the verifier accepts', async () => {
    const [real, forged] = [through(...GROWTH), through(...GROWTH)]
    const before = await fullIdOf(real)
    const { hash } = real.recover(keysOf(4))
    forged.recover(keysOf(4))
    real.close({ config: { ...real.config, unl: unlOf(3, 4, 5, 6).unl } })
    const [id, receipt] = [await fullIdOf(real), await forged.receiptOf(ALICE, 'never sent')]
    expect(checkReceipt(receipt, { network: real.id, recoveries: [hash] }).restsOn).toHaveLength(1)
    expect(verdictOf(receipt, id, [hash])).toBe('other_validators')
    const genuine = await real.receiptOf(ALICE, 'pay 5')
    expect([verdictOf(genuine, id, [hash]), verdictOf(genuine, before, [hash])]).toEqual(['rests on 3', 'rests on 1'])
  })

  it("demands as many keys as the network's threshold does", async () => {
    const id = await fullIdOf(through(...GROWTH, configOf(keysOf(0, 1, 2, 3), { threshold: 100 })))
    const forged = through(unlOf(0), unlOf(0, 1, 2))
    expect(verdictOf(await forged.receiptOf(ALICE, 'never sent'), id)).toBe('other_validators')
  })

  it('proves no more when it is cut short', async () => {
    const id = await fullIdOf(through(...GROWTH))
    const receipt = await through(unlOf(0)).receiptOf(ALICE, 'never sent')
    const readable = Array.from(id, (_, index) => id.slice(0, index + 1)).filter(parseNetworkId)
    expect(readable.map((cut) => verdictOf(receipt, cut))).toEqual(Array(4).fill('other_validators'))
    const founder = SIGNERS[0]!.publicKey.slice(0, 24)
    expect(parseNetworkId(`${id.slice(0, 64)}-3-2-${founder}-${founder}`)).toBeNull()
  })

  it('is read as people paste it, and is not taken for a secret', async () => {
    const id = await fullIdOf(through(...GROWTH))
    const pasted = ` ${id.toUpperCase()}\r\n`
    expect(readNetworkId(pasted)).toBe(id)
    expect(() => readNetworkId(id.slice(0, -1))).toThrow(/copy the whole word/)
    expect(hideSecrets(`not ${id.slice(0, 64)}`, [id])).not.toContain('hidden')
  })

  it('names the same validators from a later ledger on while a milestone is damaged', async () => {
    const network = through(...GROWTH)
    const milestones = () => {
      throw new LedgerStoreError('damaged', 'ledger 2 is damaged')
    }
    const store = { milestones, tip: () => ({ seq: 9 }) } as unknown as LedgerStore
    const dates = await ConfigDates.read(store, network.genesis.config, network.config)
    expect(dates.fullIdOf(network.id)).toBe((await fullIdOf(network)).replace('-3-', '-9-'))
  })

  it("keeps a joining node from a start of the founder's making", async () => {
    const id = await fullIdOf(through(...GROWTH))
    const join = (network: PaperNetwork, seq: number) => {
      const start = { ...network, tip: () => ({ seq }), milestoneConfig: async () => configHashOf(network.config) }
      return checkNamedValidators({ ...start, putMeta: async () => {} } as unknown as LedgerStore, id)
    }
    expect(await join(through(...GROWTH), 500)).toBeNull()
    await expect(join(through(unlOf(0), unlOf(0, 4, 5, 6)), 500)).rejects.toThrow(/other validators after ledger 3/)
    expect(await join(through(unlOf(0)), 2)).toMatch(/serves no users until/)
  })
})
