/**
 * `hp-p2p unl` lists the validators (the UNL, or unique node list), and approves adding or removing some. A change takes
 * effect once a quorum of validators has approved it.
 */

import type { Command } from 'commander'
import { formatCount } from '../../base/util/format.ts'
import { isContractDir } from '../../config/index.ts'
import type { NodeNames } from '../../config/names.ts'
import { adminRequest, type UnlRow, type UnlView } from '../../operator/admin-api/index.ts'
import { CLONE_ADVICE } from '../../operator/admin-api/membership.ts'
import { hasConfig, mayBeDir, placeDirs } from '../default-dir.ts'
import { usageError } from '../errors.ts'
import { addValidators } from '../operator/add-validators.ts'
import { type ApprovalOptions, addApprovalOptions, describePending, submitApproval } from '../operator/approvals.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { isInvitation, parseInvitation } from '../operator/invitation-line.ts'
import { addInvited } from '../operator/invitations.ts'
import { loadShownNames, resolveName, withName } from '../operator/node-names.ts'
import { type JsonOption, requireContractDir } from '../options.ts'
import { formatYesNo, printLine, printValue } from '../terminal/output.ts'
import { readHex32 } from '../terminal/pasted.ts'
import { completePrefix, readPrefix } from '../terminal/prefix.ts'
import { formatTable } from '../terminal/table.ts'

function formatUnl(unl: UnlView, names: NodeNames): string {
  const { needed, present, validators } = unl.quorum
  const rows = [...unl.validators, ...unl.observers]
  const table = formatTable<UnlRow>(rows, [
    { title: 'key', value: (row) => withName(row.publicKey, names), wraps: true },
    { title: 'role', value: (row) => row.role },
    { title: 'connected', value: (row) => (row.self ? 'this node' : formatYesNo(row.connected)) },
    { title: 'in sync', value: (row) => formatYesNo(row.synced) },
    { title: 'ledger', value: (row) => (row.seq === null ? '-' : String(row.seq)), right: true },
    { title: 'change', value: (row) => (row.change === null ? '-' : row.change) }
  ])
  const quorum = `${formatCount(validators, 'validator')}, ${present} in touch, ${needed} needed to close a ledger (threshold ${unl.threshold} %)`
  return [table, quorum, ...unl.pending.map((change) => describePending(change, names))].join('\n')
}

async function runList(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const unl = await adminRequest(dir, '/v1/unl')
  await noteIfCutOff(dir)
  if (options.json) return printValue(unl)
  // Operators copy the key of a future validator from here.
  const names = await loadShownNames(dir)
  const own = await adminRequest(dir, '/v1/status').catch(() => null)
  if (own?.name) names[own.publicKey] ??= own.name
  printLine(formatUnl(unl, names))
}

type Change = 'add-validator' | 'remove-validator'

/** Either kind of node can be meant, because the opposite command withdraws an approval. */
async function findKey(dir: string, text: string, kind: Change): Promise<string | null> {
  const named = readHex32(await resolveName(dir, text))
  const prefix = readPrefix(text)
  if (named !== null || prefix === null) return named
  const { validators, observers } = await adminRequest(dir, '/v1/unl')
  const keys = [...validators, ...observers].map(({ publicKey }) => publicKey)
  if (kind === 'add-validator' && !keys.some((key) => key.startsWith(prefix)))
    throw usageError(
      `no known key begins with ${prefix}: for a node that waits, give the whole key, which its \`join\` has printed`
    )
  return completePrefix(prefix, keys, { kind: 'key', shownBy: 'hp-p2p unl ls', isOffered: kind === 'add-validator' })
}

/** The last argument is the key, its first digits, or the name that the first directory has for it. */
async function splitKey(words: string[], kind: Change): Promise<{ dirs: string[]; key: string }> {
  const last = words.at(-1) ?? ''
  const dirs = words.slice(0, -1)
  const key = readHex32(last) ?? (dirs[0] === undefined ? null : await findKey(dirs[0], last, kind))
  if (key === null) {
    throw usageError(
      `"${last}" is not a public key (64 hex digits): \`hp-p2p id\` and \`hp-p2p unl ls\` show them. A name counts only if you gave it with \`hp-p2p peers name\``
    )
  }
  if (dirs.length === 0) throw usageError('the node directory is missing: it comes before the key')
  return { dirs, key }
}

async function runChange(kind: Change, words: string[], options: ApprovalOptions) {
  const { dirs, key } = await splitKey(words, kind)
  await submitApproval(dirs, { kind, key }, options)
}

/**
 * Suggests keys for the usage error of `unl add`. It never picks one itself: a single validator can propose any node,
 * and an unset variable in a script must not approve that.
 */
async function describeCandidates(dir: string): Promise<string> {
  // The usage error matters more than a node that does not answer.
  const { observers } = await adminRequest(dir, '/v1/unl').catch(() => ({ observers: [] }))
  const proposed = observers.filter(({ change }) => change === 'add')
  if (proposed.length === 0) return '`hp-p2p unl ls` shows the keys'
  return `proposed now: ${proposed.map(({ publicKey }) => publicKey).join(', ')}`
}

async function runAdd(words: string[], options: ApprovalOptions): Promise<void> {
  const last = words.at(-1) as string
  if (await isContractDir(last)) {
    throw usageError(`name the invitation or the public key of the new validator; ${await describeCandidates(last)}`)
  }
  if (isInvitation(last)) return await addInvited(words.slice(0, -1), parseInvitation(last), options)
  const count = countKeys(words)
  if (count === 1) return await runChange('add-validator', words, options)
  const dirs = words.slice(0, -count)
  const keys = new Set<string>()
  for (const word of words.slice(-count)) {
    const { key } = await splitKey([...dirs, word], 'add-validator')
    if (keys.has(key)) throw usageError(`the key ${key} is given twice, but each node needs its own. ${CLONE_ADVICE}`)
    keys.add(key)
  }
  await addValidators(dirs, [...keys], options)
}

/** The keys follow the last directory. The first word is a directory, and the last one a key, whatever they look like. */
const countKeys = (words: string[]): number =>
  words.length - 1 - Math.max(0, words.slice(0, -1).findLastIndex(mayBeDir)) || 1

function lacksDir([first, ...others]: string[]): boolean {
  if (first === undefined) return false
  if (others.length === 0) return !hasConfig(first)
  return !mayBeDir(first) && (readHex32(first) ?? readPrefix(first)) !== null
}

const ABOUT = `
Each <dir> is the directory of a running validator on this machine. The change is made once a quorum of
validators has approved it. To withdraw an approval, give the opposite command: \`remove\` after \`add\`, or the reverse.
`

export function addUnlCommands(program: Command): void {
  const unl = program
    .command('unl')
    .description('Show or change the validator list (UNL) of a running network.')
    .addHelpText('after', '\nExample:\n  hp-p2p unl ls ./node1')
  unl
    .command('ls <dir>')
    .description('List the validators, the observers, and the changes awaiting approval.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p unl ls ./node1')
    .action(runList)
  const add = unl.command('add')
  placeDirs(add, () => ({ first: 0, after: countKeys, isMissing: lacksDir }))
  addApprovalOptions(add)
    .argument('<dir...>', 'node directories, then public keys or one invitation')
    .usage('[options] <dir...> <key...|invitation>')
    .description(
      'Admit waiting nodes or observers, and approve them as validators, which they become once they have caught up.'
    )
    .addHelpText(
      'after',
      `${ABOUT}\nExample:\n  hp-p2p unl add ./node1 KEY KEY KEY --wait\n  hp-p2p unl add net/node* KEY`
    )
    .action(runAdd)
  addApprovalOptions(unl.command('remove'))
    .argument('<dir...>', 'node directories, then the public key')
    .usage('[options] <dir...> <key>')
    .description('Approve the removal of a validator, which continues as an observer unless the network is closed.')
    .addHelpText('after', `${ABOUT}\nExample:\n  hp-p2p unl remove ./node1 KEY --wait`)
    .action((words: string[], options: ApprovalOptions) => runChange('remove-validator', words, options))
}
