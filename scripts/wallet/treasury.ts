/** The example `treasury`, for `npm run wallet`. Its transactions are verified with the project's own copy of xrpl. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Share } from './check.ts'
import type { Wallet } from './wallet.ts'

interface Transaction {
  Sequence: number
  InvoiceID?: string
  Signers?: { Signer: { Account: string; SigningPubKey: string; TxnSignature: string } }[]
}

interface Libraries {
  Wallet: { generate(): { address: string } }
  decode(blob: string): Transaction
  encode(tx: Transaction): string
  encodeForMultiSigning(tx: Transaction, signer: string): string
  deriveAddress(key: string): string
  verify(message: string, signature: string, key: string): boolean
}

const CLI = fileURLToPath(new URL('../../dist/cli/bin.cjs', import.meta.url))
const QUORUM = 3
const node = async (cwd: string, ...args: string[]) =>
  (await promisify(execFile)(process.execPath, args, { cwd })).stdout.trim()

/** @param edits replacements in the example's contract */
export function createTreasury(edits: [from: string, to: string][] = []): Wallet {
  const signers: Record<string, string> = {}
  let project: string
  let xrpl: Libraries
  let payee: string

  async function edit(path: string, from: string, to: string): Promise<void> {
    const text = await readFile(join(project, path), 'utf8')
    if (!text.includes(from)) throw new Error(`${path} of the example lacks ${from}`)
    await writeFile(join(project, path), text.replace(from, to))
  }

  function sharesOf(blob: string): Share[] {
    const { Signers = [], ...tx } = xrpl.decode(blob)
    return Signers.flatMap(({ Signer: { Account, SigningPubKey, TxnSignature } }) => {
      const isSigner = Object.values(signers).includes(Account) && xrpl.deriveAddress(SigningPubKey) === Account
      if (!isSigner || !xrpl.verify(xrpl.encodeForMultiSigning(tx, Account), TxnSignature, SigningPubKey)) return []
      return {
        transaction: xrpl.encode(tx),
        signer: Account,
        signature: TxnSignature,
        payment: tx.InvoiceID ?? null,
        numbers: [`${tx.Sequence}`]
      }
    })
  }

  return {
    quorum: QUORUM,
    topic: 'signed',
    async makeProject(dir, treasurer) {
      project = dir
      await node(dir, CLI, 'init', '.', '--example', 'treasury')
      await edit('contract.json', '"TREASURER": ""', `"TREASURER": "${treasurer}"`)
      for (const [from, to] of edits) await edit('src/contract.ts', from, to)
      await node(dir, 'build.mjs')
      const require = createRequire(join(dir, 'package.json'))
      xrpl = { ...require('xrpl'), ...require('ripple-keypairs') }
      payee = xrpl.Wallet.generate().address
    },
    async placeKeys(validators) {
      for (const { dir, publicKey } of validators) signers[publicKey] = await node(project, 'new-key.mjs', dir)
    },
    async open(treasurer) {
      if ((await treasurer.request<{ account?: string }>({ do: 'show' })).account !== undefined) return
      await treasurer.request({ do: 'open', account: xrpl.Wallet.generate().address, sequence: 1, signers })
    },
    order: (index) => ({
      payment: createHash('sha256').update(`p${index}`).digest('hex').toUpperCase(),
      message: { do: 'pay', id: `p${index}`, to: payee, drops: `${1000 + index}` }
    }),
    verifySigned: async (events) =>
      (events as { blob: string }[]).map(({ blob }) => {
        const shares = sharesOf(blob)
        if (new Set(shares.map(({ signer }) => signer)).size < QUORUM) throw new Error(`not valid: ${blob}`)
        return String(shares[0]?.payment)
      }),
    // The tests of the keys have bare signatures, and a payment's blob begins with its type.
    findShares: async (values) =>
      [...new Set((values as ({ signed: string[] } | null)[]).flatMap((value) => value?.signed ?? []))]
        .filter((blob) => blob.startsWith('120000'))
        .flatMap(sharesOf)
  }
}

export default createTreasury()
