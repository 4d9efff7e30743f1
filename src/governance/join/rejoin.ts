/**
 * `hp-p2p join` on a directory that has lost its hist/. In a network of two or three, no validator can be replaced while
 * one is missing, so the node must come back with its key. It also keeps its settings, integrations and private files.
 *
 * A new node is built inside hist/, and gives the directory its program and then its ledgers. Until those are in place,
 * the directory counts as having lost them, so an interrupted command can be repeated. The key counts as one that has voted.
 */
import { cp, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { RESTORED_MS_META } from '../../base/model/webhook.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { makeDurable, syncDir, syncFolder } from '../../base/util/durable-file.ts'
import { exists, listIfThere, removeAll } from '../../base/util/files.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { SetAside } from '../../base/util/set-aside.ts'
import {
  contractPaths,
  describeTaken,
  ensureContractDirs,
  findVariables,
  isDeployed,
  loadConfig,
  markNetwork,
  type NodeConfig,
  noteVariables,
  readConfigValues,
  readMark,
  writeConfig
} from '../../config/index.ts'
import { withLedgerStore } from '../../engine/replication/stopped.ts'
import { genesisFileOf, writeHeld, writeStored } from '../../storage/ledger/index.ts'
import { readManifest } from '../programs/published.ts'
import { readInviterKeys } from './guest-lists.ts'
import { type Joined, type JoinOptions, prepareJoin } from './prepare.ts'

/** @throws NodeError if the directory has its ledgers, or never had any; whatever `prepareJoin` throws */
export async function prepareRejoin(options: JoinOptions): Promise<Joined> {
  const { dir, hist, ledgers } = contractPaths(options.dir)
  const mark = await readMark(dir)
  if (mark === null || (await exists(genesisFileOf(ledgers)))) throw new NodeError(await describeTaken(dir))
  await using _lock = await acquireNodeLock(dir, 'command')
  // A command may have made an empty store since the loss.
  if ((await exists(ledgers)) && (await withLedgerStore(dir, async (store) => store.getGenesis() !== null)))
    throw new NodeError(await describeTaken(dir))
  const config = await loadConfig(dir, { checkFiles: false })
  const draft = join(hist, 'rejoining')
  await removeAll(draft)
  try {
    const joined = await fetchInto(draft, config, mark, options)
    await ensureContractDirs(dir)
    await noteVariables(dir, await findVariables(dir))
    await takeSettings(dir, options)
    await takeProgram(config, draft, joined, options)
    await takeLedgers(dir, draft)
    await markNetwork(dir, joined.networkId)
    return { ...joined, isClosed: config.network.restrict }
  } finally {
    await removeAll(draft)
  }
}

async function fetchInto(draft: string, config: NodeConfig, mark: string, options: JoinOptions): Promise<Joined> {
  const { decide: _, ...others } = options
  const joined = await prepareJoin({
    ...others,
    dir: draft,
    key: { pair: config.keys, isUnused: false, isKeptElsewhere: true },
    network: options.network ?? (mark || null),
    recoveries: [...(config.recoveries ?? []), ...(options.recoveries ?? [])],
    history: options.takesPeersHistory ? config.history : options.history,
    takesPeersHistory: false,
    willStart: false
  })
  if (mark !== '' && joined.networkId !== mark)
    throw new NodeError(`${config.dir} belongs to network ${mark}, not to ${joined.networkId}: name a node of its own`)
  // A variable may have been all that closed the node, and an older release has left no copy of their note in cfg/.
  if (joined.isClosed && !config.network.restrict)
    throw new NodeError(
      `the other node is closed, or did not say, and ${config.dir} would admit everybody: set "restrict": true in its hp.cfg, and repeat this command with all HP_P2P_CFG_ variables that the node had`
    )
  return joined
}

/** The known addresses are lost too, so hp.cfg gets the one that has just worked. */
async function takeSettings(dir: string, options: JoinOptions): Promise<void> {
  const before = await readConfigValues(dir)
  const adding = (key: string, more: string[]) => [...new Set([...[before[key] ?? []].flat(), ...more])]
  const after = {
    ...before,
    ...options.config,
    ...(!options.takesPeersHistory && { history: options.history }),
    ...(options.recoveries && { recoveries: adding('recoveries', options.recoveries) }),
    peers: adding('peers', [options.address])
  }
  if (JSON.stringify(after) !== JSON.stringify(before)) await writeConfig(dir, after)
}

/** bin/ may hold a deployed program, which the node would now take for the original. */
async function takeProgram(config: NodeConfig, draft: string, joined: Joined, { log }: JoinOptions): Promise<void> {
  const { dir, bin, ledgers } = contractPaths(config.dir)
  if (await isDeployed(dir)) return
  const own = await readManifest(config).catch(() => null)
  if (JSON.stringify(own?.files) === JSON.stringify(joined.contract.files)) return
  // hist/ may be another file system.
  const copy = (from: string, to: string) => cp(from, to, { recursive: true, verbatimSymlinks: true })
  const why = "bin/ was not the network's original program"
  await makeDurable(await new SetAside(ledgers, log).gather('program', why, (folder) => copy(bin, folder)))
  for (const name of await listIfThere(bin)) await removeAll(join(bin, name))
  await copy(contractPaths(draft).bin, bin)
  await syncFolder(bin)
}

async function takeLedgers(dir: string, draft: string): Promise<void> {
  const [from, to] = [contractPaths(draft), contractPaths(dir)]
  await withLedgerStore(draft, async (store) => {
    // How far the webhooks had come is lost, as after a restore.
    await writeStored(store, RESTORED_MS_META, 0)
    // So are the guests. The relay through which the node has come back may be one, and the validators' only link.
    const own = await readInviterKeys(store)
    await writeHeld(store, { own, listed: [], others: [], sinceMs: 0, seq: store.tip().seq })
  })
  if (await exists(join(from.hist, 'format'))) await rename(join(from.hist, 'format'), join(to.hist, 'format'))
  await removeAll(to.ledgers)
  await rename(from.ledgers, to.ledgers)
  await rename(genesisFileOf(from.ledgers), genesisFileOf(to.ledgers))
  await syncDir(to.hist)
}
