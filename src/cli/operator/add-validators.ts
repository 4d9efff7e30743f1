/** `unl add` for several keys. A node takes them in one request, so that it can add them in one ledger. */

import { setTimeout as delay } from 'node:timers/promises'
import type { PublicKey } from '../../base/model/index.ts'
import type { NodeNames } from '../../config/names.ts'
import { AdminError, adminPost, adminRequest, type ConfigView } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { requireContractDir } from '../options.ts'
import { printable, printLine, printNote, printValue } from '../terminal/output.ts'
import { type ApprovalOptions, describeSupport, NOT_COUNTED, waitMsOf } from './approvals.ts'
import { loadShownNames } from './node-names.ts'
import { explainOldNode } from './old-node.ts'

const POLL_MS = 500

const changeOf = ({ pending }: ConfigView, key: PublicKey) =>
  pending.find(({ wish: approval }) => approval.kind === 'add-validator' && approval.key === key) ?? null

/** Returns the directories whose approvals count, and the first failure. The other nodes may still make a quorum. */
async function approveOn(dirs: string[], keys: PublicKey[], force: boolean) {
  const counted: string[] = []
  let failure: AdminError | undefined
  for (const dir of dirs) {
    try {
      const results = await adminPost(dir, '/v1/unl/add', { keys, force }).catch(
        explainOldNode('add the keys one by one')
      )
      if (results.some(({ outcome }) => outcome === 'not-counted')) {
        if (dirs.length > 1) printNote(`${dir}: ${NOT_COUNTED}`)
      } else counted.push(dir)
      for (const note of results.flatMap(({ notes }) => notes)) printNote(`forced, although ${printable(note)}`)
    } catch (error) {
      if (!(error instanceof AdminError)) throw error
      if (dirs.length > 1) printNote(`${dir}: ${printable(error.message)}`)
      failure ??= error
    }
  }
  if (counted.length === 0) throw failure ?? new CliError(NOT_COUNTED)
  return { counted, failure }
}

/** The node's view of each key: that of a node on which it is not a validator yet, if there is one. */
async function survey(dirs: string[], keys: PublicKey[]) {
  const views = await Promise.all(dirs.map((dir) => adminRequest(dir, '/v1/config')))
  return keys.map((key) => {
    const lacking = views.findLast(({ agreed }) => !agreed.unl.includes(key))
    return { key, inForce: lacking === undefined, change: lacking === undefined ? null : changeOf(lacking, key) }
  })
}

type Standing = Awaited<ReturnType<typeof survey>>[number]

function describe({ key, inForce, change }: Standing, names: NodeNames): string {
  const pending = change === null ? 'no validator approves it' : `pending, ${describeSupport(change, names)}`
  return printable(`add validator ${key}: ${inForce ? 'in force' : pending}`)
}

export async function addValidators(dirs: string[], keys: PublicKey[], options: ApprovalOptions): Promise<void> {
  for (const dir of dirs) await requireContractDir(dir)
  const endMs = Date.now() + waitMsOf(options)
  const { counted, failure } = await approveOn(dirs, keys, options.force ?? false)
  const reported = new Set<PublicKey>()
  const report = async (standings: Standing[]): Promise<void> => {
    const fresh = options.json ? [] : standings.filter(({ key }) => !reported.has(key))
    const names = fresh.length === 0 ? {} : await loadShownNames(dirs[0] as string)
    for (const standing of fresh) {
      reported.add(standing.key)
      printLine(describe(standing, names))
    }
  }
  let standings = await survey(counted, keys)
  if (options.wait !== undefined && !options.json) printNote('waiting until the nodes have caught up')
  while (Date.now() < endMs && standings.some(({ inForce }) => !inForce)) {
    await report(standings.filter(({ inForce }) => inForce))
    await delay(POLL_MS)
    standings = await survey(counted, keys).catch((error: unknown) => {
      if (error instanceof AdminError && Date.now() < endMs) return standings
      throw error
    })
  }
  await report(standings)
  const left = standings.filter(({ inForce }) => !inForce)
  if (options.json) printValue({ inForce: left.length === 0, validators: standings })
  if (failure !== undefined) throw failure
  if (left.length === 0 || options.wait === undefined) return
  const others = left.filter(({ change }) => change !== null && change.needed > counted.length).map(({ key }) => key)
  const remedy =
    others.length === 0 ? '' : `, and other validators must give theirs: hp-p2p unl add <dir> ${others.join(' ')}`
  throw new CliError(
    `${left.length} of ${keys.length} not in force after ${waitMsOf(options) / 1000} s. Your approval stays${remedy}`
  )
}
