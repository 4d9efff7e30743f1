/**
 * Keeps a deploy from changing how a program runs merely because it brings a newer adapter. Where a default has changed
 * since the adapter in force, the new program gets the option for the earlier behaviour, until its project sets that option.
 * The changes are rows of `OPTIONS` in src/adapters/options.ts.
 *
 * Invariant: an operator who deploys the same project after the quorum gets the same arguments, and so the same hash.
 */
import { adaptedOf, toArguments } from '../../../adapters/arguments.js'
import { BYTECODE, SEED_DATA } from '../../../adapters/data.js'
import { ADAPTER_FILE, OPTION_ROWS } from '../../../adapters/options.js'
import { findAdapterRelease } from '../../../adapters/release.js'
import type { ContractManifest } from '../../../governance/programs/manifest.js'
import { inheritDisposable } from './disposable-rule.js'
import { inheritPort } from './port-rule.js'
import type { Network, Rule } from './rule.js'
import { beginTimes } from './times-rule.js'

interface Program {
  args: string[]
  files: { path: string; hash: string; link?: string | undefined }[]
}

/** The commands add these to a program. */
const isAdded = (path: string): boolean =>
  path === ADAPTER_FILE || [BYTECODE, SEED_DATA].some((name) => path.startsWith(`bin/${name}/`))

const adapterHashOf = ({ files }: Program) => files.find(({ path }) => path === ADAPTER_FILE)?.hash

const listOwn = ({ files }: Program): string =>
  JSON.stringify(files.filter(({ path }) => !isAdded(path)).map(({ path, hash, link }) => [path, link ?? hash]))

const keepDefaults: Rule = (now, { old, release }) => {
  const kept = [...OPTION_ROWS].flatMap(([key, { adapter, changed }]) => {
    if (old === null || changed?.keeps === undefined || key in now.options) return []
    const only = changed.adapter ?? adapter
    if (only !== undefined && (old.name !== only || now.name !== only)) return []
    if (changed.affects && ![old.options, now.options].every(changed.affects)) return []
    return release < changed.release || Reflect.get(old.options, key) === changed.keeps ? { key, ...changed } : []
  })
  return {
    options: Object.fromEntries(kept.map(({ key, keeps }) => [key, keeps])),
    notes: kept.flatMap(({ note }) => note ?? [])
  }
}

/** Returns the program that is to replace `current`, and what its operator should know. */
export async function inheritOptions(
  next: ContractManifest,
  current: Program,
  network: Network,
  rules = [keepDefaults, inheritDisposable, beginTimes, inheritPort]
): Promise<{ manifest: ContractManifest; notes: string[] }> {
  const [old, now] = [adaptedOf(current), adaptedOf(next)]
  const notes: string[] = []
  if (now === null) return { manifest: next, notes }
  const hasSameAdapter = adapterHashOf(next) === adapterHashOf(current)
  const isCurrent = old === null || hasSameAdapter
  const release = isCurrent ? Number.POSITIVE_INFINITY : ((await findAdapterRelease(network.dir)) ?? 0)
  const deploy = { ...network, old, release, hasSameAdapter, hasSameFiles: listOwn(next) === listOwn(current) }
  for (const rule of rules) {
    const ruling = await rule(now, deploy)
    Object.assign(now.options, ruling.options)
    notes.push(...(ruling.notes ?? []))
  }
  return { manifest: { ...next, args: [ADAPTER_FILE, ...toArguments(now)] }, notes }
}
