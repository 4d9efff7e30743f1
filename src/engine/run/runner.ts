/** Turns a node's config into a runner of its contract, for ledgers, reads, `check` and `doctor`. */
import type { Logger } from 'pino'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { lowerLimits } from '../../contract/hotpocket/patch.ts'
import { type ContractLimits, ContractRunner, DEFAULT_LIMITS, type RunnerOptions } from '../../contract/index.ts'

/**
 * The options in which a runner differs from the one that executes the node's ledgers. `dir` is another contract
 * directory.
 */
export type RunnerPlace = Partial<Pick<RunnerOptions, 'dir' | 'logDir' | 'readOnly' | 'intercept' | 'onAdapterRead'>>

/** Makes a runner for the node's contract. Runners that live at the same time need different `logDir`s. */
export function createRunner(config: NodeConfig, log: Logger, place: RunnerPlace = {}): ContractRunner {
  const { dir = config.dir } = place
  const { binary, getsKey } = config.contract
  const paths = contractPaths(config.dir)
  return new ContractRunner({
    dir,
    binary: binary.startsWith(`${config.dir}/`) ? dir + binary.slice(config.dir.length) : binary,
    args: config.contract.args,
    settings: config.contract.settings,
    keepsResident: config.contract.keepsResident,
    publicKey: config.keys.publicKey,
    ...(getsKey && { secretKey: config.keys.secretKey }),
    contractId: config.contractId,
    logDir: contractPaths(dir).log,
    limits: contractLimits(config, config.consensus),
    secretPaths: [paths.cfg, config.keyFile, config.users.tls?.keyPath].filter((path) => path !== undefined),
    sandbox: config.contract.sandbox,
    startsAhead: config.contract.startsAhead,
    log: log.child({ part: 'contract' }),
    ...place
  })
}

/** Combines the limits that the network has agreed on with those that this node sets for itself. */
export function contractLimits(config: NodeConfig, agreed: ConsensusConfig): ContractLimits {
  const { execTimeoutMs, userOutputBytes, ledgerOutputBytes, nplBytes } = agreed
  const own = { ...DEFAULT_LIMITS, ...config.contract.limits }
  return lowerLimits({ ...own, execTimeoutMs, userOutputBytes, ledgerOutputBytes, nplBytes }, agreed)
}
