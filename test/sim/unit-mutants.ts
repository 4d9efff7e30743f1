import { ADAPTER_MUTANTS } from './adapter-mutants.js'
import { ADVICE_MUTANTS } from './advice-mutants.js'
import { BATCH_UNIT_MUTANTS } from './batch-mutants.js'
import { CERTAINTY_MUTANTS } from './certainty-mutants.js'
import { CLIENT_MUTANTS } from './client-mutants.js'
import { CONSOLE_MUTANTS } from './console-mutants.js'
import { EVENT_MUTANTS } from './event-mutants.js'
import { FETCH_MUTANTS } from './fetch-mutants.js'
import { GOSSIP_MUTANTS } from './gossip-mutants.js'
import { HTTP_MUTANTS } from './http-mutants.js'
import { LIBRARY_MUTANTS } from './library-mutants.js'
import { MACHINE_MUTANTS } from './machine-mutants.js'
import { OPERATOR_MUTANTS } from './operator-mutants.js'
import { OUTPUT_UNIT_MUTANTS } from './output-mutants.js'
import { OUTSIDER_MUTANTS } from './outsider-mutants.js'
import { PAGES_MUTANTS } from './pages-mutants.js'
import { PATCH_MUTANTS } from './patch-mutants.js'
import { PORTABLE_MUTANTS } from './portable-mutants.js'
import { PROCESS_MUTANTS } from './process-mutants.js'
import { PROGRAM_MUTANTS } from './program-mutants.js'
import { RECEIPT_MUTANTS } from './receipt-mutants.js'
import type { Replacement } from './replacements.js'
import { RESULT_MUTANTS } from './result-mutants.js'
import { RETRY_MUTANTS } from './retry-mutants.js'
import { SANDBOX_MUTANTS } from './sandbox-mutants.js'
import { PROGRESS_MUTANTS } from './scenes/mutants.js'
import { SERVICE_MUTANTS } from './service-mutants.js'
import { STANDING_STILL_MUTANTS } from './standing-still-mutants.js'
import { STORAGE_MUTANTS } from './storage-mutants.js'
import { TRUST_MUTANTS } from './trust-mutants.js'

/** A fault outside of the core: the tests named must fail with it. */
export interface UnitMutant {
  name: string
  /** Files are relative to src. */
  replacements: Replacement[]
  /** File of tests, relative to the repository. */
  test: string
}

export const UNIT_MUTANTS: UnitMutant[] = [
  ...OPERATOR_MUTANTS,
  ...PROCESS_MUTANTS,
  ...PROGRAM_MUTANTS,
  ...ADAPTER_MUTANTS,
  ...ADVICE_MUTANTS,
  ...SANDBOX_MUTANTS,
  ...MACHINE_MUTANTS,
  ...LIBRARY_MUTANTS,
  ...BATCH_UNIT_MUTANTS,
  ...RETRY_MUTANTS,
  ...PORTABLE_MUTANTS,
  ...STANDING_STILL_MUTANTS,
  ...CONSOLE_MUTANTS,
  ...SERVICE_MUTANTS,
  ...CLIENT_MUTANTS,
  ...HTTP_MUTANTS,
  ...TRUST_MUTANTS,
  ...RECEIPT_MUTANTS,
  ...STORAGE_MUTANTS,
  ...RESULT_MUTANTS,
  ...PAGES_MUTANTS,
  ...PROGRESS_MUTANTS,
  ...OUTSIDER_MUTANTS,
  ...FETCH_MUTANTS,
  ...CERTAINTY_MUTANTS,
  ...EVENT_MUTANTS,
  ...GOSSIP_MUTANTS,
  ...PATCH_MUTANTS,
  ...OUTPUT_UNIT_MUTANTS,
  {
    name: 'a lagging validator keeps the inputs of its users',
    replacements: [{ file: 'node/forwarding/forwarding.ts', from: ' || driver.isLeftOut', to: '' }],
    test: 'test/unit/node/forwarding/network.test.ts'
  },
  {
    name: 'signed input taken before all validators can read it',
    replacements: [{ file: 'model/inputs/signed.ts', from: "'signedInputs'", to: "'oldest'" }],
    test: 'test/unit/node/signed-inputs.test.ts'
  },
  {
    name: 'attestation sent before all validators can read it',
    replacements: [{ file: 'consensus/consensus.ts', from: 'this.wire < WIRE.attestations', to: 'false' }],
    test: 'test/unit/consensus/attestation.test.ts'
  },
  {
    name: 'a certificate of prevotes needs only a quorum',
    replacements: [{ file: 'ledger/certificate.ts', from: 'signers.size < unl.length || ', to: '' }],
    test: 'test/unit/ledger/certificate.test.ts'
  },
  {
    name: 'a certificate of prevotes may be of a later round',
    replacements: [{ file: 'ledger/certificate.ts', from: ' || round > 0', to: '' }],
    test: 'test/unit/ledger/certificate.test.ts'
  },
  {
    name: 'a certificate of prevotes counts where nobody pledged',
    replacements: [{ file: 'ledger/check.ts', from: 'certificate.isUnanimous && ', to: 'false && ' }],
    test: 'test/unit/ledger/certificate.test.ts'
  },
  {
    name: 'pledges where they could wait for each other',
    replacements: [{ file: 'consensus/unanimity.ts', from: ' && isReleased', to: '' }],
    test: 'test/unit/consensus/unanimity.test.ts'
  },
  {
    name: 'the last prevote is dropped after the precommit',
    replacements: [{ file: 'consensus/decision.ts', from: '!(round === 0 && ', to: '!(false && ' }],
    test: 'test/unit/consensus/unanimity.test.ts'
  },
  {
    name: 'pledge released by dissent in the same round',
    replacements: [{ file: 'consensus/dissent.ts', from: 'if (round >= currentRound) break', to: '' }],
    test: 'test/unit/consensus/unanimity.test.ts'
  },
  {
    name: 'a silent peer is asked first for the next ledger again',
    replacements: [{ file: 'node/history/catch-up.ts', from: ', demotions: this.#demotions', to: '' }],
    test: 'test/unit/node/catch-up.test.ts'
  },
  {
    name: 'inputs without an output wait for the next ledger',
    replacements: [{ file: 'node/execution/executor.ts', from: '(workOf(ledger).length > 0 && ', to: '(false && ' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'pledge not read back',
    replacements: [{ file: 'node/driver/journaled.ts', from: 'if (isPledge(record.lock)) lock = newLock', to: '' }],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'a hidden pledge is voted against',
    replacements: [{ file: 'node/driver/journaled.ts', from: '(hasPledged || ', to: '(' }],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'config of a contract withheld by one validator',
    replacements: [{ file: 'consensus/close-ledger.ts', from: 'config !== undefined}', to: '0}' }],
    test: 'test/unit/consensus/signed.test.ts'
  },
  {
    name: 'signature of a proposed input not checked',
    replacements: [{ file: 'node/driver/proposal-pool.ts', from: 'await this.#proofs.checkInputs(inputs)', to: '' }],
    test: 'test/unit/node/signed-inputs.test.ts'
  },
  {
    name: 'signature of a forwarded input not checked',
    replacements: [{ file: 'node/driver/forward-book.ts', from: 'await this.#proofs.checkInputs(inputs)', to: '' }],
    test: 'test/unit/node/signed-inputs.test.ts'
  },
  {
    name: 'a known signature passes for any content',
    replacements: [{ file: 'node/driver/user-proofs.ts', from: ' + blake3Hex(input.content)', to: '' }],
    test: 'test/unit/node/signed-inputs.test.ts'
  },
  {
    name: 'signature of a stored input not checked',
    replacements: [{ file: 'ledger/input-audit.ts', from: 'isForged(input)', to: 'false' }],
    test: 'test/unit/ledger/input-audit.test.ts'
  },
  {
    name: 'nonce forgotten one ledger early',
    replacements: [{ file: 'consensus/nonces.ts', from: '> seq + 1', to: '> seq + 2' }],
    test: 'test/unit/consensus/signed.test.ts'
  },
  {
    name: 'signed input outlives its nonce',
    replacements: [{ file: 'consensus/close-ledger.ts', from: ' || isPremature(tip, input)', to: '' }],
    test: 'test/unit/consensus/signed.test.ts'
  },
  {
    name: 'unsigned input taken where signatures are demanded',
    replacements: [{ file: 'consensus/close-ledger.ts', from: 'return !signedOnly', to: 'return true' }],
    test: 'test/unit/consensus/signed.test.ts'
  },
  {
    name: 'attestation not journaled',
    replacements: [{ file: 'node/driver/own-messages.ts', from: 'journal.add({ attestation: payload })', to: '' }],
    test: 'test/unit/node/consensus-driver.test.ts'
  },
  {
    name: 'signature of an attestation not checked',
    replacements: [
      {
        file: 'node/driver/gossip-intake.ts',
        from: '!isSignatureValid(SIGNING_DOMAINS.attestation, signed)',
        to: 'false'
      }
    ],
    test: 'test/unit/node/gossip-intake.test.ts'
  },
  {
    name: 'relayed attestation trusted like a direct one',
    replacements: [
      { file: 'node/driver/gossip-intake.ts', from: 'isUnchecked = from === validator &&', to: 'isUnchecked =' }
    ],
    test: 'test/unit/node/gossip-intake.test.ts'
  },
  {
    name: 'unchecked attestation passed on',
    replacements: [
      {
        file: 'node/driver/gossip-intake.ts',
        from: "isUnchecked ? 'ignore' : this.#ifReadable({",
        to: 'this.#ifReadable({'
      }
    ],
    test: 'test/unit/node/gossip-intake.test.ts'
  },
  {
    name: 'many attestations awaited no longer than a few',
    replacements: [{ file: 'consensus/tempo.ts', from: 'SMALL_UNL = 10', to: 'SMALL_UNL = 128' }],
    test: 'test/sim/straggler.test.ts'
  },
  {
    name: 'a key of small order taken',
    replacements: [{ file: 'crypto/weak-keys.ts', from: 'return SMALL_ORDER_SIGNED.has(point)', to: 'return false' }],
    test: 'test/unit/crypto/signatures.test.ts'
  },
  {
    name: 'a validator made of a key of small order by approval',
    replacements: [{ file: 'consensus/approvals.ts', from: '!addsWeakKey(approval) && ', to: '' }],
    test: 'test/unit/consensus/approvals.test.ts'
  },
  {
    name: 'a change at the time of day of the one before it, which came twice, not seen',
    replacements: [
      { file: 'state/scan/scanner.ts', from: 'putBackToMs !== undefined && ', to: 'putBackToMs === 0 && ' }
    ],
    test: 'test/unit/state/clock.test.ts'
  },
  {
    name: 'a file that is mapped for writing gets a watch',
    replacements: [{ file: 'state/scan/dir-watch.ts', from: 'hasNoWriter(fd) && ', to: '' }],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'a file keeps its watch when it is opened',
    replacements: [{ file: 'state/scan/dir-watch.ts', from: 'IN.OPEN | ', to: '' }],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'a file keeps its watch when it gets a hard link',
    replacements: [{ file: 'state/scan/dir-watch.ts', from: 'IN.ATTRIB | IN.ONESHOT', to: 'IN.ONESHOT' }],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'a write just before the watch of a file is missed',
    replacements: [
      { file: 'state/scan/dir-watch.ts', from: ' && hasSameStat(file, fs.fstatSync(fd, { bigint: true }))', to: '' }
    ],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'an overflow of the inotify queue is ignored',
    replacements: [{ file: 'system/inotify.ts', from: 'if (mask & IN.Q_OVERFLOW) return false', to: '' }],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'watches outlast the replacement of a parent of the state',
    replacements: [{ file: 'state/scan/watcher.ts', from: ' || identify(this.#dir) !== this.#identity', to: '' }],
    test: 'test/unit/state/watcher.test.ts'
  },
  {
    name: 'a damaged ledger store is not mended at the next opening',
    replacements: [
      { file: 'ledger/leveldb/db.ts', from: 'return isLost || names.includes(UNMERGED)', to: 'return isLost' }
    ],
    test: 'test/unit/ledger/tamper.test.ts'
  },
  {
    name: 'garbage in a table of the ledger store ends the process at each start',
    replacements: [
      {
        file: 'ledger/leveldb/early-ends.ts',
        from: 'return ends >= EARLY_ENDS && (await',
        to: 'return false && (await'
      }
    ],
    test: 'test/unit/ledger/tamper.test.ts'
  },
  {
    name: 'votes on a ledger that all have lost bind on the one in its place',
    replacements: [{ file: 'node/driver/journaled.ts', from: 'return !isOther', to: 'return true' }],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'inputs taken again that a damaged ledger may have',
    replacements: [
      { file: 'node/forwarding/inbox.ts', from: 'forward.untilSeq < knownFrom && ', to: 'batch.untilSeq < 0 && ' }
    ],
    test: 'test/unit/node/forwarding/inbox.test.ts'
  },
  {
    name: 'silence ended by a ledger that others had voted on',
    replacements: [{ file: 'consensus/abstention.ts', from: 'voted < seq', to: 'voted <= seq' }],
    test: 'test/unit/consensus/abstention.test.ts'
  },
  {
    name: 'silence ended by the word of fewer than a quorum',
    replacements: [{ file: 'consensus/abstention.ts', from: 'before.length >= quorum', to: 'before.length > 0' }],
    test: 'test/unit/consensus/abstention.test.ts'
  },
  {
    name: 'one validator alone votes without its journal',
    replacements: [
      {
        file: 'consensus/abstention.ts',
        from: "'journal-lost': { abstainsWhen: ['spare', 'alone']",
        to: "'journal-lost': { abstainsWhen: ['spare']"
      }
    ],
    test: 'test/unit/consensus/consensus.test.ts'
  },
  {
    name: 'one validator alone closes ledgers again that it has lost',
    replacements: [
      {
        file: 'node/driver/journaled.ts',
        from: "cause: 'ledgers-lost'",
        to: "cause: 'parent-replaced'"
      }
    ],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'a later ledger to begin with leaves out changes of the config',
    replacements: [
      {
        file: 'ledger/start-from.ts',
        from: 'if (trust.configHash === tip.result.configHash) return',
        to: 'return'
      }
    ],
    test: 'test/unit/ledger/skip-to.test.ts'
  },
  {
    name: 'validators that take inputs and drop them are asked first again',
    replacements: [
      { file: 'node/forwarding/forwarder.ts', from: 'if (!this.#choice.noteIdle(validator, this.#seq)) return', to: '' }
    ],
    test: 'test/unit/node/forwarding/forwarder.test.ts'
  },
  {
    name: 'early votes of validators that have left the UNL',
    replacements: [
      {
        file: 'consensus/consensus.ts',
        from: 'for (const vote of early.votes()) this.#onVote(vote)',
        to: 'for (const vote of early.votes()) this.#decision.addVote(vote)'
      }
    ],
    test: 'test/sim/early.test.ts'
  },
  {
    name: 'damaged ledgers are mended without their users and inputs',
    replacements: [{ file: 'ledger/writing.ts', from: 'if (seq < first) return ops', to: 'if (seq > 0) return ops' }],
    test: 'test/unit/node/scrub.test.ts'
  },
  {
    name: 'ledgers that mend damaged ones are taken with any certificate',
    replacements: [
      {
        file: 'node/history/ledger-repair.ts',
        from: 'const problem = findLedgerProblem(ledger, proven.certificate, previous, config, ledgers.recoveries)',
        to: 'const problem = null'
      }
    ],
    test: 'test/unit/node/scrub.test.ts'
  },
  {
    name: 'said before it is in the journal',
    replacements: [
      {
        file: 'node/driver/effects.ts',
        from: 'await this.#options.journal.flush()\n    for (',
        to: 'for ('
      }
    ],
    test: 'test/sim/driver.test.ts'
  },
  {
    name: 'lock not written into the journal',
    replacements: [
      { file: 'node/driver/own-messages.ts', from: 'if (lock !== null) addLock', to: 'if (false) addLock' }
    ],
    test: 'test/sim/driver.test.ts'
  },
  {
    name: 'lock not read back from the journal',
    replacements: [{ file: 'node/driver/journaled.ts', from: 'newLock = readLock(', to: 'void readLock(' }],
    test: 'test/sim/driver.test.ts'
  },
  {
    name: 'journal begun anew without the lists that its proposals name',
    replacements: [{ file: 'node/driver/journal.ts', from: 'this.#parts.clear()', to: '' }],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'missing list of a proposal in the journal taken for an empty one',
    replacements: [
      {
        file: 'node/driver/journaled.ts',
        from: 'const part = parts.get(name)',
        to: 'const part = parts.get(name) ?? new Uint8Array(0)'
      }
    ],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'another list of the journal taken for the one that a proposal names',
    replacements: [
      {
        file: 'node/driver/journaled.ts',
        from: 'const part = parts.get(name)',
        to: 'const part = [...parts.values()][0]'
      }
    ],
    test: 'test/unit/node/journaled.test.ts'
  },
  {
    name: 'lists that have not changed written into the journal again',
    replacements: [{ file: 'node/driver/journal.ts', from: 'if (this.#parts.has(name)) return', to: '' }],
    test: 'test/unit/node/consensus-driver.test.ts'
  },
  {
    name: 'journal drops its last record',
    replacements: [
      { file: 'node/driver/journal.ts', from: 'records: records.slice(1)', to: 'records: records.slice(1, -1)' }
    ],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'journal not synced',
    replacements: [
      {
        file: 'node/driver/journal.ts',
        from: 'await this.#file.sync()\n    this.#length += bytes',
        to: 'this.#length += bytes'
      }
    ],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'damage in the middle of the journal passed over',
    replacements: [{ file: 'node/driver/journal-format.ts', from: 'if (!isTorn(', to: 'if (length < 0 && !isTorn(' }],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'torn write taken for damage',
    replacements: [
      { file: 'node/driver/journal-format.ts', from: 'next < 0 || hasHole(buffer, offset, next)', to: 'next < 0' }
    ],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'damage in the last write taken for a torn one',
    replacements: [
      { file: 'node/driver/journal-format.ts', from: 'next < 0 || hasHole(buffer, offset, next)', to: 'true' }
    ],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'journal of the state not written anew when it is read back',
    replacements: [
      { file: 'state/snapshot/journal.ts', from: 'if (journal.size > 0) await journal.#writeAgain()', to: '' }
    ],
    test: 'test/unit/state/journal.test.ts'
  },
  {
    name: 'journal of another key used',
    replacements: [
      {
        file: 'node/driver/journal-format.ts',
        from: "if (Buffer.from(owner.key).toString('hex') !== key)",
        to: 'if (key === null)'
      }
    ],
    test: 'test/unit/node/journal.test.ts'
  },
  {
    name: 'what is heard again from a later ledger says nothing',
    replacements: [
      {
        file: 'node/driver/gossip-intake.ts',
        from: 'if (seq > this.#options.core.seq) this.#options.onBehind(seq, validator)',
        to: 'void seq, validator'
      }
    ],
    test: 'test/unit/node/gossip-intake.test.ts'
  },
  {
    name: 'outputs that nobody had are not asked for again',
    replacements: [{ file: 'node/execution/passed-over.ts', from: 'this.#late.push(...missing)', to: 'void missing' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'outputs kept on which the next ledger does not agree',
    replacements: [{ file: 'ledger/executions.ts', from: 'root === null || agreesOn(next.result, root)', to: 'true' }],
    test: 'test/unit/node/execution-records.test.ts'
  },
  {
    name: 'an attempt that never began counts',
    replacements: [
      { file: 'ledger/executions.ts', from: 'const ahead = this.#countedAhead', to: 'const ahead = null' }
    ],
    test: 'test/unit/node/execution-records.test.ts'
  },
  {
    name: 'agreed outputs replaced by those of a second run',
    replacements: [
      { file: 'ledger/executions.ts', from: 'next === null || agreesOn(next.result, result.outputsRoot)', to: 'true' }
    ],
    test: 'test/unit/node/execution-records.test.ts'
  },
  {
    name: 'a late answer given although the record says told',
    replacements: [{ file: 'ledger/executions.ts', from: 'record.told !== null || ', to: '' }],
    test: 'test/unit/node/answers.test.ts'
  },
  {
    name: 'answers given again after the ledger store was lost',
    replacements: [{ file: 'node/execution/answers.ts', from: 'if (timeMs <= this.#markAtStartMs) return', to: '' }],
    test: 'test/unit/node/answers.test.ts'
  },
  {
    name: 'a recorded execution never answered after a kill',
    replacements: [{ file: 'node/execution/passed-over.ts', from: '(result !== null && told === null) || ', to: '' }],
    test: 'test/unit/node/passed-over.test.ts'
  },
  {
    name: 'a journal of the state that cannot be synced passes for one that is lost',
    replacements: [
      {
        file: 'state/snapshot/journal.ts',
        from: "throw toStateError(error, 'opening the journal of the state')",
        to: 'if (isUnreadable(error)) return undefined\n      throw error'
      }
    ],
    test: 'test/unit/state/failed-sync.test.ts'
  },
  {
    name: 'no candidate while a validator that is needed has made two proposals',
    replacements: [{ file: 'consensus/decision.ts', from: ' ?? this.#build(this.#proposals.firsts())', to: '' }],
    test: 'test/unit/consensus/consensus.test.ts'
  },
  {
    name: 'a peer is blamed when the own disk is full',
    replacements: [
      {
        file: 'node/history/ledger-stages.ts',
        from: 'if (chain.tip() < ledger.header.seq) throw',
        to: 'if (false) throw'
      }
    ],
    test: 'test/unit/node/catch-up.test.ts'
  },
  {
    name: 'outputs not asked for after a restart',
    replacements: [{ file: 'node/execution/passed-over.ts', from: ' || !(await ledgers.hasOutputs(seq))', to: '' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'outputs of peers taken unseen',
    replacements: [
      {
        file: 'node/fetch/outputs.ts',
        from: 'if (outputsRootOf(outputs) === root) return outputs',
        to: 'return outputs'
      }
    ],
    test: 'test/unit/node/services.test.ts'
  },
  {
    name: 'peers that never answer hold up executions',
    replacements: [{ file: 'node/execution/passed-over.ts', from: 'abort, Math.max', to: '() => {}, Math.max' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'a validator that does not vote keeps its inputs',
    replacements: [
      {
        file: 'node/forwarding/forwarder.ts',
        from: 'this.#unl.includes(this.#options.signer.publicKey) && !this.#options.abstains()',
        to: 'this.#unl.includes(this.#options.signer.publicKey)'
      }
    ],
    test: 'test/unit/node/forwarding/forwarder.test.ts'
  },
  {
    name: 'round not signed',
    replacements: [
      { file: 'codec/signing.ts', from: 'round: checkInteger(vote.round, 0,', to: 'round: checkInteger(0, 0,' }
    ],
    test: 'test/sim/round.test.ts'
  },
  {
    name: 'signatures of a certificate not checked',
    replacements: [
      { file: 'ledger/certificate.ts', from: '!verifySignature(validator, signed, signature)', to: 'signed.length < 0' }
    ],
    test: 'test/unit/ledger/certificate.test.ts'
  },
  {
    name: 'certificate without a quorum accepted',
    replacements: [{ file: 'ledger/certificate.ts', from: 'if (signers.size < q)', to: 'if (signers.size < 1)' }],
    test: 'test/unit/ledger/certificate.test.ts'
  },
  {
    name: 'users taken without their proof',
    replacements: [
      { file: 'node/driver/proposal-pool.ts', from: 'await this.#proofs.check(validator, users)\n', to: '' }
    ],
    test: 'test/unit/node/proposal-pool.test.ts'
  },
  {
    name: 'an agreed bin_path is mounted into the sandbox',
    replacements: [
      {
        file: 'contract/sandbox/sandbox.ts',
        from: 'start.agreedEnv === undefined ?',
        to: 'start.binary.startsWith("/") ?'
      }
    ],
    test: 'test/unit/contract/hotpocket.test.ts'
  },
  {
    name: 'the agreed environment reaches bwrap',
    replacements: [
      {
        file: 'contract/launcher/launcher.ts',
        from: 'env: spec.env, stdio',
        to: 'env: spec.agreedEnv ?? spec.env, stdio'
      }
    ],
    test: 'test/unit/contract/hotpocket.test.ts'
  },
  {
    name: 'an output that was written to is used again for another user',
    replacements: [
      { file: 'contract/fdlist/output-files.ts', from: 'if (areFree && output.isAsMade)', to: 'if (areFree)' }
    ],
    test: 'test/unit/contract/parts.test.ts'
  },
  {
    name: 'an output is used again while somebody may write to it',
    replacements: [
      { file: 'contract/fdlist/output-files.ts', from: 'if (areFree && output.isAsMade)', to: 'if (output.isAsMade)' }
    ],
    test: 'test/unit/contract/parts.test.ts'
  },
  {
    name: 'a large network has the timeouts of a small one',
    replacements: [{ file: 'consensus/tempo.ts', from: 'const STRETCH_MAX = 4', to: 'const STRETCH_MAX = 1' }],
    test: 'test/sim/large.test.ts'
  },
  {
    name: 'a proposal is repeated to a new peer before it is in the journal',
    replacements: [
      { file: 'node/driver/consensus-driver.ts', from: 'while (this.#working) await this.#settled()', to: '' }
    ],
    test: 'test/unit/node/consensus-driver.test.ts'
  },
  {
    name: 'an attestation is deferred for validators with users',
    replacements: [{ file: 'node/driver/proposal-pool.ts', from: 'proposal?.users.length === 0', to: 'proposal' }],
    test: 'test/unit/node/consensus-driver.test.ts'
  },
  {
    name: 'a validator with users defers its attestation',
    replacements: [{ file: 'node/driver/effects.ts', from: "'attestation' && this.isDeferring", to: "'attestation'" }],
    test: 'test/unit/node/consensus-driver.test.ts'
  },
  {
    name: 'a late early answer reaches a user who has just moved here',
    replacements: [{ file: 'node/execution/executor.ts', from: 'driver.isDeferring ?', to: 'false ?' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'finished nodes answer each other on the party line',
    replacements: [{ file: 'contract/runner.ts', from: 'end: true }, sender)', to: 'end: true })' }],
    test: 'test/unit/contract/npl.test.ts'
  },
  {
    name: 'pipelining users owe time that delayed nobody',
    replacements: [{ file: 'users/pipelining-throttle.ts', from: ' && this.#patient.size > 0', to: '' }],
    test: 'test/unit/users/pipelining-throttle.test.ts'
  },
  {
    name: 'a party line message counts as often as it is repeated',
    replacements: [{ file: 'node/execution/npl-bridge.ts', from: ' || (isRepeated && data !== null)', to: '' }],
    test: 'test/unit/node/npl-bridge.test.ts'
  }
]
