/**
 * Wires up the components of program deployment when the node starts: the store on disk, the transfer between peers,
 * and `Programs`, which installs the agreed program. protocols/deploy.md has the rules.
 */

import type { Logger } from 'pino'
import { checkAdapter } from '../../adapters/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { isDeployed, type NodeConfig } from '../../config/index.ts'
import type { AgreedChain } from '../../engine/api/engine.ts'
import type { Network } from '../../network/index.ts'
import { orNull, type SharedLedgers } from '../../storage/ledger/index.ts'
import type { SharedState } from '../../storage/state/index.ts'
import { serveSettings } from '../join/settings.ts'
import { commandOf } from '../programs/published.ts'
import { eraseOriginalData, eraseStoredData } from './erase-seed-data.ts'
import { readDeployments, selectKept } from './history.ts'
import { checkStoredProgram } from './outdated.ts'
import { Programs } from './programs.ts'
import { ProgramStore } from './store.ts'
import { ProgramFetcher, servePrograms } from './transfer.ts'

export interface DeployParts {
  config: NodeConfig
  ledgers: SharedLedgers
  state: Pick<SharedState, 'pin'>
  network: Network
  chain: Pick<AgreedChain, 'agreed' | 'isValidator'>
  approvals: { readonly program: Hash | undefined }
  signal: AbortSignal
  log: Logger
}

/** Opens the node's programs, and serves them to peers. */
export async function openPrograms(parts: DeployParts): Promise<Programs> {
  const { config, ledgers, state, network, chain, approvals, signal, log } = parts
  const store = new ProgramStore(config.dir, log)
  await servePrograms(network, store)
  const validators = () => network.connected().filter((key) => chain.isValidator(key))
  // Validators come first, in random order, so that not all nodes fetch from the same one.
  const sources = () => [...new Set([...validators().sort(() => Math.random() - 0.5), ...network.connected()])]
  const fetcher = new ProgramFetcher({ network, store, sources, log })
  const findNeeded = async () => {
    // The deployments are read last, because a ledger may deploy the approved program in the meantime.
    const approved = approvals.program === undefined ? [] : [approvals.program]
    const agreedMs = (await ledgers.header(ledgers.tip().seq))?.timeMs ?? 0
    // An operator who keeps everything may have older ledgers outside the store, as in hist/set-aside.
    const firstSeq = config.history === 'full' || ledgers.older.wanted !== null ? 0 : ledgers.oldest()
    return { hashes: [...approved, ...selectKept(await readDeployments(ledgers), firstSeq)], agreedMs }
  }
  const eraseSeedData = async () => {
    // The first ledgers cannot be executed without the seed data.
    if (ledgers.oldest() === 1 || ledgers.older.wanted !== null) return
    if (await eraseOriginalData(config.dir, state)) log.info('the seed data is erased from the original program')
    const oldest = ledgers.oldest()
    const oldestMs = (await orNull((await ledgers.rangeOf(oldest)).header(oldest)))?.timeMs ?? 0
    const use = { approved: approvals.program, oldest, oldestMs, tipMs: ledgers.tipLink().header.timeMs }
    for (const hash of await eraseStoredData(store, { ...use, deployments: await readDeployments(ledgers) }))
      log.info(`the unused program ${hash} is erased, because it holds seed data`)
  }
  // A new approval is checked when it is given, but a stored one may be older than that check.
  const hash = approvals.program
  const reason = hash === undefined ? null : await checkStoredProgram(config.dir, hash).catch(messageOf)
  const outdated = hash === undefined || reason === null ? undefined : { hash, reason }
  const originalBinary = commandOf(config).binary
  const checkBin = () => checkAdapter(config.dir)
  // A restored node has the original program in bin/ until it installs the one in force.
  const isInPlace = chain.agreed.program === undefined || (await isDeployed(config.dir))
  // The first execution reports a bin/ that cannot be read.
  const refusal = isInPlace ? await checkBin().catch(() => null) : null
  const programs = new Programs({
    store,
    fetcher,
    outdated,
    checkBin,
    refusal,
    originalBinary,
    findNeeded,
    eraseSeedData,
    signal,
    log
  })
  await serveSettings(network, () => programs.settingsOr(config.contract.settings))
  return programs
}
