/**
 * Chooses the agreed settings with which `new` creates a network for a program. All founders of one network must get the
 * same settings, so these depend only on the project's files.
 */
import { basename, join } from 'node:path'
import { findEdition } from '../../base/compat/edition.ts'
import { BRISK_ROUNDTIME_MS, QUIET_ROUNDTIME_MS } from '../../base/model/pace.ts'
import { findTexts, listFilesBelow } from '../../base/util/file-texts.ts'
import { DEFAULT_CONTRACT_ID } from '../../config/index.ts'
import { unwrap } from './adapters/index.ts'
import { readContractJson } from './contract-json.ts'
import type { Program } from './prepare.ts'

/** A node could forge the user of an unsigned input. */
export const SIGNED_ONLY = { unsignedinputs: 'off' }
const HOOKS = ['onLedger', 'on_ledger', 'OnLedger']
const SOURCE = /\.([cm]?[jt]sx?|py|go)$/
/** Dependencies, pages, and the copies of the libraries, which name the hook whether or not it is used. */
const NOT_OWN = /^(\..*|node_modules|vendor|public|__pycache__|hp\.go|hp[-_](contract|testing)\..*)$/

/** A hook that is only mentioned costs idle ledgers. One that is overlooked would run late. */
async function mayUseOnLedger(project: string, isBuilt: boolean): Promise<boolean> {
  const isSkipped = (path: string) => NOT_OWN.test(basename(path)) || (isBuilt && path === join(project, 'bin'))
  const sources = (await listFilesBelow(project, isSkipped)).filter((path) => SOURCE.test(path))
  for (const path of sources) if ((await findTexts(path, HOOKS)).size > 0) return true
  return sources.length === 0
}

/** @param project null for an adapted program without one */
export async function foundingKeysOf(project: string | null, { manifest, sourceOf, notes }: Program): Promise<object> {
  if (project === null) return { roundtime: QUIET_ROUNDTIME_MS, ...SIGNED_ONLY }
  // Each founder may have the project in a folder of another name.
  const { name, build, unsignedinputs } = await readContractJson(project, DEFAULT_CONTRACT_ID)
  const keys = { contractid: name, roundtime: QUIET_ROUNDTIME_MS, ...(unsignedinputs !== 'on' && SIGNED_ONLY) }
  // An adapter runs nothing in a ledger without requests.
  if (unwrap(manifest).adapter !== null) return keys
  const files = manifest.files.filter(({ link }) => link === undefined).map(({ path }) => sourceOf(path))
  const brisk = (reason: string) => {
    notes.push(
      `note: an idle network will close a ledger each second, because ${reason}. If nothing depends on that, set "roundtime": ${QUIET_ROUNDTIME_MS} in cfg/hp.cfg before the first start`
    )
    return { ...keys, roundtime: BRISK_ROUNDTIME_MS }
  }
  if ((await findEdition(files)) === null) return brisk('a program without a contract library may count on it')
  const usesHook = await mayUseOnLedger(project, build !== undefined)
  return usesHook ? brisk('the program uses onLedger, and not scheduled jobs') : keys
}
