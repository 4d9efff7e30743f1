/**
 * The light client within the verification of a receipt. It starts from the genesis, whose hash is the network's id,
 * and follows the milestones: the ledgers that changed the config, which holds the validator set (UNL). Each must be
 * signed by a quorum of the validators before it, or be a recovery that the verifier has accepted. Last, it checks the
 * signatures of the ledger whose header commits to the answers. protocols/receipts.md explains why this is sound.
 */
import { hashes, verify } from '@noble/ed25519'
import { sha512 } from '@noble/hashes/sha2.js'
import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'
import { isPublicKey } from '../../base/crypto/weak-keys.ts'
import type { Hash, LedgerProof, PublicKey, ReceiptLink } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/bounded-map.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import { mayCloseUnanimously } from '../../consensus/unanimity.ts'
import { malformed, ReceiptError } from './error.ts'
import { type Config, type Header, readConfig, readGenesis, readHeader, voteBytes } from './messages.ts'
import { fromBase64 } from './parse.ts'
import type { Step } from './trust.ts'

const STATUS_OK = 0

/** The validators that a list of milestones leads to. */
interface Lineage {
  contractId: string
  config: Config
  /** The number of the last milestone, or 0. */
  seq: number
  recovery: { seq: number; hash: Hash } | null
  /** One for each milestone. */
  steps: Step[]
}

export interface ProvenLedger extends Omit<Lineage, 'seq'> {
  outputsRoot: Hash
  /** Empty if a recovery agreed on the answers. */
  signers: PublicKey[]
}

/**
 * Caches successful verifications, because signatures are slow to check. A key holds everything that the result depends
 * on.
 */
class ProofCache<Value> {
  readonly #values = new BoundedMap<string, { size: number; value: Value }>(32, {
    max: 2 ** 23,
    of: ({ size }) => size
  })

  recall(facts: unknown[], prove: () => Value): Value {
    const key = JSON.stringify(facts)
    return this.#values.touch(key, () => ({ size: key.length, value: prove() })).value
  }
}

const lineages = /* @__PURE__ */ new ProofCache<Lineage>()
const ledgers = /* @__PURE__ */ new ProofCache<ProvenLedger>()

/**
 * The result holds only together with a check that `outputsRoot` is a root of answers under `config`.
 *
 * @throws ReceiptError
 */
export function proveLedger(proof: LedgerProof, network: Hash, recoveries: Hash[]): ProvenLedger {
  return ledgers.recall([network, recoveries, proof], () =>
    proveNext(proof, proveValidators(proof, network, recoveries), network, recoveries)
  )
}

type Milestones = Pick<LedgerProof, 'genesis' | 'milestones'>

/** @throws ReceiptError */
export function proveValidators(proof: Milestones, network: Hash, recoveries: Hash[]): Lineage {
  const facts = [network, recoveries, proof.genesis, proof.milestones]
  return lineages.recall(facts, () => followMilestones(proof, network, recoveries))
}

function followMilestones({ genesis, milestones }: Milestones, network: Hash, recoveries: Hash[]): Lineage {
  const first = readGenesis(genesis, network)
  if (first === null) throw new ReceiptError('other_network', `its genesis does not belong to the network ${network}`)
  let { config } = first
  let seq = 0
  let recovery: Lineage['recovery'] = null
  const steps: Step[] = []
  for (const milestone of milestones) {
    const header = readOwnHeader(milestone, network)
    if (header.seq <= seq) throw malformed('the ledgers in its "milestones" are not in order')
    seq = header.seq
    const next = readConfig(milestone.config)
    if (next.hash !== bytesToHex(header.configHash))
      throw new ReceiptError('altered', `the config of ledger ${seq} is not the one in its header`)
    const isRecovery = next.recoveredAt === seq
    if (isRecovery) recovery = checkRecovery(milestone, header, recoveries)
    else if (next.recoveredAt !== config.recoveredAt) throw malformed(`it leaves out a recovery before ledger ${seq}`)
    steps.push({ seq, signers: isRecovery ? [] : checkSignatures(milestone, header, config, network) })
    config = next
  }
  return { contractId: first.contractId, config, seq, recovery, steps }
}

function proveNext(proof: LedgerProof, lineage: Lineage, network: Hash, recoveries: Hash[]): ProvenLedger {
  const header = readOwnHeader(proof.next, network)
  if (header.seq !== proof.seq + 1 || header.status !== STATUS_OK)
    throw new ReceiptError('altered', `its last ledger does not agree on the answers of ledger ${proof.seq}`)
  if (header.seq <= lineage.seq) throw malformed('the ledgers in its "milestones" are not in order')
  const config = proof.config === undefined ? lineage.config : readConfig(proof.config)
  const proven = { ...lineage, config, outputsRoot: bytesToHex(header.outputsRoot) }
  // A forger could omit milestones, and so present a few of today's validators as the quorum of an earlier UNL.
  if (quorumRuleOf(config) !== quorumRuleOf(lineage.config))
    throw new ReceiptError('unsigned', `it does not prove who the validators were at ledger ${header.seq}`)
  if (proof.next.signatures.length === 0)
    return { ...proven, signers: [], recovery: checkRecovery(proof.next, header, recoveries) }
  if (
    proof.next.attempt === 'unanimous' &&
    !mayCloseUnanimously({ proposals: { length: header.proposals } }, config, config.wire)
  )
    throw new ReceiptError('unsigned', `ledger ${header.seq} has only prevotes, which could not close it`)
  return { ...proven, signers: checkSignatures(proof.next, header, config, network) }
}

const quorumRuleOf = ({ unl, threshold, recoveredAt }: Config): string => [threshold, recoveredAt, ...unl].join()

function readOwnHeader(link: ReceiptLink, network: Hash): Header {
  const header = readHeader(link.header)
  if (!Number.isSafeInteger(header.seq)) throw malformed('"header" is damaged')
  if (bytesToHex(header.networkId) !== network)
    throw new ReceiptError('other_network', `ledger ${header.seq} in it is of another network`)
  return header
}

function checkRecovery({ attempt, signatures }: ReceiptLink, header: Header, recoveries: Hash[]): Lineage['recovery'] {
  const { seq } = header
  const hash = bytesToHex(header.hash)
  if (header.proposals > 0) throw new ReceiptError('unsigned', `ledger ${seq} has no signatures`)
  if (attempt !== 0 || signatures.length > 0) throw malformed(`ledger ${seq} is a recovery, which has no signatures`)
  if (recoveries.includes(hash)) return { seq, hash }
  const reason = `it rests on the recovery ${hash} at ledger ${seq}, which replaced the validators without a quorum`
  throw new ReceiptError('recovery', `${reason}: name it as ${seq}:${hash} only if the network's operators confirm it`)
}

/** Returns the signers. Every signature must be valid, also one beyond the quorum. */
function checkSignatures(link: ReceiptLink, header: Header, { unl, threshold }: Config, network: Hash): PublicKey[] {
  const { attempt, signatures } = link
  const refusal = (reason: string) => new ReceiptError('unsigned', `ledger ${header.seq} ${reason}`)
  if (signatures.length !== unl.length) throw refusal(`has places for ${signatures.length} of ${unl.length} validators`)
  const signers = unl.filter((_, index) => signatures[index] !== '')
  const needed = attempt === 'unanimous' ? unl.length : quorumOf(unl.length, threshold)
  if (signers.length < needed) throw refusal(`has ${signers.length} of the ${needed} signatures that it needs`)
  const vote = voteBytes(network, header, attempt)
  for (const [index, key] of unl.entries()) {
    const signature = signatures[index] as string
    if (signature !== '' && !isSignedBy(key, vote, fromBase64(signature, 'signatures', 64)))
      throw refusal(`is not what validator ${key} has signed`)
  }
  return signers
}

export let isSignedBy = (key: PublicKey, data: Uint8Array, signature: Uint8Array): boolean => {
  hashes.sha512 ??= sha512
  return isPublicKey(key) && verify(signature, data, hexToBytes(key), { zip215: false })
}

/** Node.js has a check that is ten times as fast, which matters to a client that verifies every ledger. */
export function checkSignaturesWith(check: typeof isSignedBy): void {
  isSignedBy = check
}
