/**
 * A validator that claims a backlog for ever, and never proposes. It reconnects every minute, which must not renew its
 * budget. Its cost is measured against the same network with that validator down.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { networkIdOf } from '../../../src/base/codec/index.ts'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import { contractPaths, loadConfig } from '../../../src/config/index.ts'
import { describeNetwork } from '../../../src/engine/peers/genesis.ts'
import { createNetwork } from '../../../src/network/network.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import type { NodeProcess } from '../../../test/helpers/node-process.ts'
import type { Network } from './network.ts'
import { now, type Users } from './users.ts'

const MINUTE_MS = 60_000
const log = pino({ level: 'silent' })

async function readGenesis(dir: string) {
  const lock = await acquireNodeLock(dir)
  const store = await LedgerStore.open(contractPaths(dir).ledgers, { log })
  const genesis = store.getGenesis()
  await store.close().finally(() => lock.release())
  if (genesis === null) throw new Error(`${dir} has no ledgers`)
  return genesis
}

/**
 * Returns the throughput of each minute, as a share of that without the liar.
 *
 * @param isRotating it connects to one validator at a time, to use each one's budget
 */
export async function playLiar(
  network: Network,
  users: Users,
  minutes: number,
  isRotating: boolean
): Promise<number[]> {
  const node = network.nodes.at(-1) as NodeProcess
  await node.stop()
  const [genesis, { keys }] = [await readGenesis(node.dir), await loadConfig(node.dir)]
  const measure = async (): Promise<number> => {
    const fromS = now()
    await delay(MINUTE_MS)
    return users.perSecond(fromS, now())
  }
  const before = await measure()
  const shares: number[] = []
  for (let minute = 0; minute < minutes; minute++) {
    const told = network.staying.filter((_, index, all) => !isRotating || index === minute % all.length)
    const liar = await createNetwork({
      keyPair: keys,
      networkId: networkIdOf(genesis),
      node: {
        validators: () => told.map(({ publicKey }) => publicKey),
        describe: () => ({
          ...describeNetwork(genesis),
          role: 'validator',
          seq: 0,
          lcl: '00'.repeat(32),
          nonVotingReasons: ['backlog']
        })
      },
      listen: { host: '127.0.0.1', wsPort: 0, tcpPort: null },
      peers: told.map(({ ports }) => `/ip4/127.0.0.1/tcp/${ports.peerport}/ws`),
      dataDir: join(network.dir, `liar${minute}`),
      agentVersion: 'liar',
      log
    })
    shares.push((await measure().finally(() => liar.stop())) / before)
  }
  await node.start()
  return shares
}
