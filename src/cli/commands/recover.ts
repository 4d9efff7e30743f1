/**
 * `hp-p2p recover` continues a chain whose quorum is lost for good. One survivor appends a recovery: a ledger that
 * replaces the validator list (UNL), and that no quorum has signed. Since nothing proves it, the operator of every
 * other node must accept it by its hash.
 */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { LIMITS } from '../../base/codec/limits.ts'
import { checkKey } from '../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { loadConfig } from '../../config/index.ts'
import type { RecoveryReport } from '../../node/index.ts'
import { usageError } from '../errors.ts'
import { readFullNetworkId } from '../operator/network-id.ts'
import { loadNode, withLedgers } from '../operator/node-api.ts'
import { collectRecovery } from '../operator/recovery-option.ts'
import { type JsonOption, requireContractDir } from '../options.ts'
import { formatFields, printLine, printNote, printValue } from '../terminal/output.ts'
import { readHex32 } from '../terminal/pasted.ts'
import { completePrefix, readPrefix } from '../terminal/prefix.ts'

interface RecoverOptions extends JsonOption {
  unl?: PublicKey[]
  accept?: Hash[]
  discard?: boolean
}

function collectKeys(text: string, previous: PublicKey[] = []): PublicKey[] {
  const keys = [...new Set([...previous, ...text.split(',').map((key) => readHex32(key) ?? readPrefix(key) ?? '')])]
  for (const key of keys) {
    if (key === '') {
      throw new InvalidArgumentError(
        'It must be public keys of 64 hex digits, as `hp-p2p id` shows, separated by commas.'
      )
    }
    const fault = readPrefix(key) === null ? checkKey(key) : null
    if (fault !== null) throw new InvalidArgumentError(`The key ${key} ${fault}.`)
  }
  if (keys.length > LIMITS.validators) throw new InvalidArgumentError(`A UNL has at most ${LIMITS.validators} keys.`)
  return keys
}

async function adviseOnVotes(dir: string, key: PublicKey, isWritten: boolean): Promise<void> {
  const { adviseAfterRecovery } = await import('../../operator/offline/forget-votes.ts')
  const advice = await adviseAfterRecovery(dir, key, isWritten)
  if (advice !== null) printNote(advice)
}

async function printReport(dir: string, report: RecoveryReport): Promise<void> {
  const { recovery, lastSeq } = report
  printLine(
    formatFields([
      ['network id', await readFullNetworkId(dir, report.networkId)],
      ['last ledger', `${lastSeq}  ${report.lastHash}`],
      ['its execution', `${report.status}, state root ${report.stateRoot}`],
      ['validators', report.unl],
      ['dropped', report.removed],
      ['recovery', recovery]
    ])
  )
  if (report.isWritten) {
    printLine(`The recovery is ledger ${lastSeq + 1} here. Next: \`hp-p2p run ${shellWord(dir)}\`.`)
    printLine(`On every other node, stopped: hp-p2p recover <dir> --accept ${recovery}`)
    printLine(`For join, client, verify and ledger verify: --recovery ${lastSeq + 1}:${recovery}`)
    return
  }
  printLine('Nothing is changed yet. Run this on every survivor. On the one with the highest last ledger, then run:')
  printLine(`  hp-p2p recover ${shellWord(dir)} --unl ${report.unl.join(',')} --accept ${recovery}`)
}

/** The first digits do for a key that is a validator's already. */
async function completeKeys(dir: string, given: string[]): Promise<PublicKey[]> {
  if (given.every((key) => readPrefix(key) === null)) return given
  const validators = (await withLedgers(dir, (ledgers) => ledgers.config()))?.unl ?? []
  const names = { kind: "validator's key", shownBy: 'hp-p2p id' }
  return [...new Set(given.map((key) => (readPrefix(key) === null ? key : completePrefix(key, validators, names))))]
}

async function runMake(dir: string, given: string[], options: RecoverOptions): Promise<void> {
  const { keys } = await loadConfig(dir, { checkFiles: false })
  const unl = await completeKeys(dir, given)
  const report = await (await loadNode()).recover(dir, unl, options.accept ?? [])
  if (report.isLocked) {
    printNote(
      `note: this validator has voted for a ledger ${report.lastSeq + 1}, which the lost validators may have closed: unless a survivor has it, the recovery abandons it with its inputs`
    )
  }
  for (const key of report.added) {
    printNote(`note: ${key} was not a validator before: check it against \`hp-p2p id\` on its node`)
  }
  if (!unl.includes(keys.publicKey)) printNote(`note: --unl lacks this node's key, ${keys.publicKey}: it will not vote`)
  if (options.json) printValue({ dir, ...report })
  else await printReport(dir, report)
  if (report.isWritten) await adviseOnVotes(dir, keys.publicKey, true)
}

async function runAccept(dir: string, accepted: Hash[], options: RecoverOptions): Promise<void> {
  const { keys } = await loadConfig(dir, { checkFiles: false })
  const report = await (await loadNode()).acceptRecoveries(dir, accepted, options.discard === true)
  if (report.discardedSeq === null) await adviseOnVotes(dir, keys.publicKey, report.awaited.length === 0)
  if (options.json) return printValue({ dir, ...report })
  printLine(formatFields([['accepted', report.recoveries]]))
  const { awaited, discardedSeq } = report
  if (discardedSeq !== null)
    printLine(`The ledgers up to ${discardedSeq} are set aside. The node fetches those that its peers still keep.`)
  const fetches = awaited.length === 0 ? '' : '; it fetches the recovery from its peers'
  printLine(`Next: \`hp-p2p run ${shellWord(dir)}\`${fetches}.`)
}

async function runRecover(dir: string, options: RecoverOptions): Promise<void> {
  await requireContractDir(dir)
  if (options.unl !== undefined) return await runMake(dir, options.unl, options)
  if (options.accept !== undefined) return await runAccept(dir, options.accept, options)
  throw usageError('name the new validators with --unl, or a recovery that another survivor has made with --accept')
}

export function addRecoverCommand(program: Command): void {
  const discard = new Option('--discard', 'with --accept: set aside ledgers that the recovery has abandoned')
  program
    .command('recover <dir>')
    .description('Continue the chain with new validators when the quorum is lost for good; the node must be stopped.')
    .option(
      '--unl <keys>',
      'the new validators, separated by commas; without --accept, the recovery is only shown',
      collectKeys
    )
    .option('--accept <hash>', 'accept this recovery; with --unl, also write it; repeatable', collectRecovery)
    .addOption(discard.conflicts('unl'))
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
No quorum signs a recovery. Every node, joiner and client refuses it until its operator names the hash.
Stop all survivors and compare the first command's output. Run the second on the survivor with the highest
last ledger, and the third on all other nodes.

Example:
  hp-p2p recover ./node1 --unl KEY1,KEY2
  hp-p2p recover ./node1 --unl KEY1,KEY2 --accept HASH
  hp-p2p recover ./node2 --accept HASH`
    )
    .action(runRecover)
}
