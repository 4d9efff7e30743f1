/**
 * Protects a joining node against a long-range attack, in which a quorum of former validators signs a forged history.
 * The operator may join with a full network id, which adds to the hash of the genesis the validators that were in force
 * after a given ledger. This file checks that the fetched chain has exactly those validators there. If the chain does
 * not reach that ledger yet, the check is deferred, and the node serves no users until it has passed.
 */

import type { Logger } from 'pino'
import * as v from 'valibot'
import { parseNetworkId, prefixOf } from '../../base/model/network-id.ts'
import { NodeError } from '../../base/util/node-error.ts'
import type { LedgerListener } from '../../engine/api/engine.ts'
import { type MetaStore, readStored, type SharedLedgers, writeStored } from '../../storage/ledger/index.ts'

/** The full id that a node has joined with, until its ledgers have reached the validators in it. */
const META = 'unchecked-id'

type Start = Pick<SharedLedgers, 'tip' | 'milestoneConfig' | 'getConfig' | 'getGenesis'> & MetaStore

/**
 * Checks the stored ledgers against the validators that a full id names. If the ledgers end too early to tell, the id
 * is stored, and the running node checks it later.
 *
 * @returns a note for the operator in that case, or null
 * @throws NodeError
 */
export async function checkNamedValidators(start: Start, id: string | null): Promise<string | null> {
  const named = parseNetworkId(id)?.named ?? null
  if (named === null) return null
  const { since, prefixes } = named
  if (start.tip().seq < since) {
    await writeStored(start, META, id)
    return describeWait(since)
  }
  const hash = await start.milestoneConfig(since)
  const config = hash === null ? start.getGenesis()?.config : await start.getConfig(hash)
  if (config?.unl.map(prefixOf).toSorted().join() === prefixes.toSorted().join()) return null
  throw new NodeError(
    `the offered ledgers have other validators after ledger ${since} than --network names: check that the id is complete, and join again through another node`
  )
}

const describeWait = (since: number): string =>
  `the node serves no users until its ledgers have passed ledger ${since}, and show the validators that the id names`

/** Delays serving users while a joined node's ledgers could still be a former quorum's forgery. */
export class JoinedId implements LedgerListener {
  private readonly ledgers: Start
  private id: string | null
  private readonly log: Logger
  #serve = async (): Promise<void> => {}

  /** @param id null if there is nothing left to check */
  private constructor(ledgers: Start, id: string | null, log: Logger) {
    this.ledgers = ledgers
    this.id = id
    this.log = log
  }

  /** @throws NodeError if the stored ledgers contradict the id */
  static async open(ledgers: Start, log: Logger): Promise<JoinedId> {
    const joined = new JoinedId(ledgers, await readStored(ledgers, META, v.string()), log)
    await joined.ledgerClosed()
    return joined
  }

  /** Calls `serve` now, or as soon as the ledgers have passed the check. */
  async whenProven(serve: () => Promise<void>): Promise<void> {
    if (this.id === null) return await serve()
    this.#serve = serve
    this.log.info(describeWait(this.#since))
  }

  /**
   * Runs the check one ledger after the named one. Former validators can forge the ledger that puts the named
   * validators in force, but not the next, which those validators sign.
   */
  async ledgerClosed(): Promise<void> {
    if (this.id === null || this.ledgers.tip().seq <= this.#since) return
    await checkNamedValidators(this.ledgers, this.id)
    await writeStored(this.ledgers, META, null)
    this.id = null
    await this.#serve()
  }

  get #since(): number {
    return parseNetworkId(this.id)?.named?.since ?? 0
  }
}
