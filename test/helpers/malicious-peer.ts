import { join } from 'node:path'
import { pino } from 'pino'
import {
  type ConsensusMessage,
  decodeConsensusMessage,
  decodeProposalPayload,
  encodeConsensusMessage,
  networkIdOf
} from '../../src/base/codec/index.ts'
import { createKeyPair, type KeyPair } from '../../src/base/crypto/index.ts'
import type { Genesis } from '../../src/base/model/index.ts'
import { acquireNodeLock } from '../../src/base/system/directory-lock.ts'
import { contractPaths, loadConfig } from '../../src/config/index.ts'
import { describeNetwork } from '../../src/engine/peers/genesis.ts'
import type { Network } from '../../src/network/index.ts'
import { createNetwork } from '../../src/network/network.ts'
import { LedgerStore } from '../../src/storage/ledger/store.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { Forger } from './forger.ts'
import type { NodeProcess } from './node-process.ts'
import { HOST } from './ports.ts'

/** Reads the genesis of a stopped node. */
export async function readGenesis(node: NodeProcess): Promise<Genesis> {
  const lock = await acquireNodeLock(node.dir)
  const store = await LedgerStore.open(contractPaths(node.dir).ledgers, { log: pino({ level: 'silent' }) })
  try {
    const genesis = store.getGenesis()
    if (genesis === null) throw new Error(`${node.dir} has no ledgers`)
    return genesis
  } finally {
    await store.close()
    await lock.release()
  }
}

export async function readKeys(node: NodeProcess): Promise<KeyPair> {
  return (await loadConfig(node.dir)).keys
}

export interface MaliciousOptions {
  genesis: Genesis
  keys?: KeyPair
  /** The last ledger that the peer claims to have. */
  seq?: number
  role?: 'validator' | 'observer'
}

/** A peer that passes hello with any key, and then sends well-formed but hostile messages. */
export class MaliciousPeer extends Forger {
  readonly network: Network

  private constructor(network: Network, genesis: Genesis, keys: KeyPair) {
    super(genesis, keys)
    this.network = network
    network.onGossip('consensus', (bytes) => {
      this.#follow(bytes)
      return 'accept'
    })
  }

  /** Connects to all `targets`; stopped after the test. */
  static async join(targets: NodeProcess[], options: MaliciousOptions): Promise<MaliciousPeer> {
    const { genesis, keys = createKeyPair(), seq = 0, role = 'validator' } = options
    const network = await createNetwork({
      keyPair: keys,
      networkId: networkIdOf(genesis),
      node: {
        validators: () => genesis.config.unl,
        describe: () => ({ ...describeNetwork(genesis), role, seq, lcl: '00'.repeat(32) })
      },
      listen: { host: HOST, wsPort: 0, tcpPort: null },
      peers: targets.map(({ ports }) => `/ip4/${HOST}/tcp/${ports.peerport}/ws`),
      dataDir: join(await makeTempDir(), 'peer'),
      agentVersion: 'malicious',
      log: pino({ level: 'silent' })
    })
    onCleanup(() => network.stop())
    return new MaliciousPeer(network, genesis, keys)
  }

  /** Nodes that take its gossip. */
  get listeners(): string[] {
    return this.network.subscribers('consensus')
  }

  async leave(): Promise<void> {
    await this.network.stop()
  }

  say(message: ConsensusMessage): Promise<void> {
    return this.sayBytes(encodeConsensusMessage(message, this.unl))
  }

  sayBytes(bytes: Uint8Array): Promise<void> {
    return this.network.publish('consensus', bytes, { resend: true })
  }

  /** One message of the party line for a ledger that comes soon. */
  sayNpl(ordinal: number, data: Uint8Array): Promise<void> {
    return this.network.publish('npl', this.npl(ordinal, data))
  }

  #follow(bytes: Uint8Array): void {
    const message = decodeConsensusMessage(bytes, 1024 * 1024)
    if (message.type !== 'proposal') return
    const { seq, lcl } = decodeProposalPayload(message.proposal.signed.payload)
    if (seq < this.seq) return
    this.seq = seq + 1
    this.lcl = lcl
  }
}

export { randomHash } from './forger.ts'
