// All that touches a secret key. Every node runs this, also observers and validators that have none.
import { createPublicKey, verify as verifyWithOpenSsl } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Ledger } from 'hp-p2p/contract'
import { deriveAddress, sign, verify } from 'ripple-keypairs'
import { decode, ECDSA, encode, encodeForMultiSigning, type Payment, type SignerListSet, Wallet } from 'xrpl'

export const QUORUM = 3
export type Transaction = Payment | SignerListSet
/** Each signer's XRPL address, by the public key of its validator. */
export type Signers = Record<string, string>
/** One transaction as each signer has signed it, by address. */
export type Signatures = Record<string, string>
/** What a signer sends on the party line. All other nodes send null. */
type Share = { key: string; signed: string[] }

/**
 * `verify` alone takes uncompressed keys, and some Ed25519 signatures, that the XRPL rejects. With those, one signer could
 * spoil a transaction, and all later ones would wait for it.
 */
function isValid(message: string, signature: string, key: string): boolean {
  if (key.length !== 66 || !verify(message, signature, key)) return false
  if (!/^ed/i.test(key)) return true
  const x = Buffer.from(key.slice(2), 'hex').toString('base64url')
  const publicKey = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } })
  return verifyWithOpenSsl(null, Buffer.from(message, 'hex'), publicKey, Buffer.from(signature, 'hex'))
}

/** Reads signer/*.seed, which lie beside the state. It never throws, because this node must still take part. */
function readWallets(): Wallet[] {
  const orNothing = <Value>(path: string, read: () => Value[]): Value[] => {
    try {
      return read()
    } catch {
      // The error might quote the seed.
      console.error(`${path} cannot be read, or is not an XRPL seed: one word that begins with "s"`)
      return []
    }
  }
  // Wallets disagree on the algorithm of a seed that does not begin with "sEd".
  const derive = (seed: string) => Object.values(ECDSA).map((algorithm) => Wallet.fromSeed(seed, { algorithm }))
  return orNothing('signer', () => (existsSync('signer') ? readdirSync('signer') : []))
    .filter((name) => name.endsWith('.seed'))
    .flatMap((name) => orNothing(`signer/${name}`, () => derive(readFileSync(`signer/${name}`, 'utf8').trim())))
}

/** Runs one `collect`, and returns what each signer has signed, by address. */
async function gather(
  signers: Signers,
  { party, node }: Ledger,
  signWith: (wallet: Wallet) => string[],
  isSigned: (share: Share, address: string) => boolean,
  timeoutMs?: number
): Promise<Map<string, string[]>> {
  // A validator that the list does not name may have taken over the key of one that is gone.
  const maySign = (from: string, address: string) =>
    from in signers ? signers[from] === address : Object.values(signers).includes(address)
  const wallet = readWallets().find(({ address }) => maySign(node, address))
  const accept = (share: Share | null, from: string): boolean => {
    // `collect` needs values from over two thirds of all validators, so those that are no signers must count.
    if (share === null) return !(from in signers)
    const address = deriveAddress(share.key)
    return maySign(from, address) && isSigned(share, address)
  }
  const own = wallet === undefined ? null : { key: wallet.publicKey, signed: signWith(wallet) }
  const shares = Object.values(await party.collect(own, { accept, timeoutMs })).filter((share) => share !== null)
  return new Map(shares.map(({ key, signed }) => [deriveAddress(key), signed]))
}

/**
 * Returns how many signers have taken part, and their signatures of each transaction. A Byzantine validator can keep
 * one honest value out of `collect`, but not if its own is rejected: that is what `without` does.
 */
export async function signTogether(txs: Transaction[], signers: Signers, ledger: Ledger, without?: string) {
  const isSigned = ({ key, signed }: Share, Account: string) =>
    Account !== without &&
    txs.every((tx, at) => {
      const blob = signed[at] as string
      const TxnSignature = (decode(blob) as unknown as Transaction).Signers?.[0]?.Signer.TxnSignature as string
      // The blob must hold this transaction, this signature, and nothing else.
      const expected = encode({ ...tx, Signers: [{ Signer: { Account, SigningPubKey: key, TxnSignature } }] })
      return blob === expected && isValid(encodeForMultiSigning(tx, Account), TxnSignature, key)
    })
  const signWith = (wallet: Wallet) => txs.map((tx) => wallet.sign(tx, true).tx_blob)
  const shares = [...(await gather(signers, ledger, signWith, isSigned))]
  const signaturesOf = (at: number): Signatures =>
    Object.fromEntries(shares.map(([address, signed]) => [address, signed[at] as string]))
  return { count: shares.length, signatures: txs.map((_, at) => signaturesOf(at)) }
}

/** Lets the signers sign a text that is no transaction. Returns the addresses of those that have not. */
export async function findMissingKeys(signers: Signers, ledger: Ledger, timeoutMs?: number): Promise<string[]> {
  const text = Buffer.from(`a test of the treasury's keys in ledger ${ledger.hash}`).toString('hex')
  const isSigned = ({ key, signed }: Share) => isValid(text, signed[0] as string, key)
  const shown = await gather(signers, ledger, ({ privateKey }) => [sign(text, privateKey)], isSigned, timeoutMs)
  return Object.values(signers).filter((address) => !shown.has(address))
}
