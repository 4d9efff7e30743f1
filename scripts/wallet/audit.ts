/**
 * Audits a wallet as docs/reference/replay.md says: from a backup without keys and an export of the ledgers.
 *
 * An export's hashes catch any change by a third party. So the forgery here is the validators' own: they alter one
 * signature in the record of the party line, and certify that. Only the wallet's `accept` can find it.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { pino } from 'pino'
import { ledgerHashOf, outputsRootOf, SIGNING_DOMAINS, signingBytes, voteBytes } from '../../dist/base/codec/index.js'
import { Signer } from '../../dist/base/crypto/index.js'
import type { Ledger, UserOutput } from '../../dist/base/model/index.js'
import { EVENTS_KEY } from '../../dist/base/model/reserved-keys.js'
import { findPartyRecord } from '../../dist/cli/debug/replay/party-record.js'
import type { ReplayReport } from '../../dist/cli/debug/replay/replay.js'
import { contractPaths, loadConfig } from '../../dist/config/index.js'
import { decodeRecord, type Entry, encodeRecord, RECORD_HEAD } from '../../dist/sdk/node/party-record.js'
import { LedgerStore } from '../../dist/storage/ledger/store.js'
import type { Wallet } from './wallet.ts'

const CLI = fileURLToPath(new URL('../../dist/cli/bin.cjs', import.meta.url))

/** The files in the scene's folder that the auditor gets. */
export const [BACKUP, EXPORT] = ['start.hpb', 'ledgers.hpl']

export async function runCommand(cwd: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [CLI, ...args], { cwd })).stdout
}

async function replay(dir: string, ...words: string[]): Promise<ReplayReport> {
  const report = await runCommand(dir, 'replay', ...words, '--json').catch(
    (error) => error.stdout || Promise.reject(error)
  )
  return JSON.parse(report)
}

async function withLedgers<Value>(dir: string, use: (store: LedgerStore) => Promise<Value>): Promise<Value> {
  const store = await LedgerStore.open(contractPaths(dir).ledgers, { log: pino({ level: 'silent' }) })
  return await use(store).finally(() => store.close())
}

/** Changes the last digit of a payment's signature in the record. Returns null if the outputs have none. */
async function alterSignature(outputs: UserOutput[], wallet: Wallet): Promise<UserOutput[] | null> {
  const entries = decodeRecord(findPartyRecord(outputs) ?? '') as Map<string, Entry>
  for (const set of [...entries.values()].filter((entry) => Array.isArray(entry))) {
    const at = set.findLastIndex((json) => json !== null)
    const json = set[at] as string
    const { signature } =
      (await wallet.findShares([JSON.parse(json)])).findLast(({ payment }) => payment !== null) ?? {}
    if (signature === undefined) continue
    set[at] = json.replace(signature, signature.slice(0, -1) + (signature.endsWith('0') ? '1' : '0'))
    const rewrite = (events: Buffer) =>
      Buffer.concat([events.subarray(0, events.indexOf(RECORD_HEAD)), Buffer.from(encodeRecord(entries).join(''))])
    return outputs.map(({ user, content }) => ({
      user,
      content: user === EVENTS_KEY ? rewrite(Buffer.from(content)) : content
    }))
  }
  return null
}

/** Makes the node `forged`, whose chain ends with the first payments. Returns the ledger that has the altered signature. */
async function forge(dir: string, wallet: Wallet, validatorDirs: string[]): Promise<number> {
  const { seq, outputs, next } = await withLedgers(join(dir, 'auditor'), async (store) => {
    for (let seq = 1; seq < store.tip().seq; seq++) {
      const outputs = await alterSignature((await store.getOutputs(seq)) ?? [], wallet)
      if (outputs !== null) return { seq, outputs, next: (await store.ledger(seq + 1)) as Ledger }
    }
    throw new Error('no ledger has recorded the signature of a payment')
  })
  await runCommand(dir, 'ledger', 'export', 'auditor', 'before.hpl', '--to', `${seq - 1}`)
  await runCommand(dir, 'restore', BACKUP, 'forged')
  await runCommand(dir, 'ledger', 'import', 'forged', 'before.hpl')
  const header = { ...next.header, result: { ...next.header.result, outputsRoot: outputsRootOf(outputs) } }
  const vote = { seq: header.seq, round: 0, hash: ledgerHashOf(header) }
  const signed = signingBytes(SIGNING_DOMAINS.vote, voteBytes(header.networkId, { ...vote, kind: 'precommit' }))
  const configs = await Promise.all(validatorDirs.map((each) => loadConfig(each, { checkFiles: false })))
  const signatures = configs
    .map(({ keys }) => ({ validator: keys.publicKey, signature: new Signer(keys).sign(signed) }))
    .sort((a, b) => (a.validator < b.validator ? -1 : 1))
  await withLedgers(join(dir, 'forged'), async (store) => {
    await store.append({ ...next, header, hash: vote.hash }, { ...vote, signatures })
    await store.putOutputs(seq, outputs)
  })
  await runCommand(dir, 'ledger', 'verify', 'forged')
  return seq
}

/** @param validatorDirs only the forgery uses these */
export async function audit(dir: string, wallet: Wallet, validatorDirs: string[]) {
  const { fullNetworkId } = JSON.parse(await runCommand(dir, 'restore', BACKUP, 'auditor', '--json'))
  await runCommand(dir, 'ledger', 'import', 'auditor', EXPORT)
  const startMs = performance.now()
  const { ok, from, to, counts, findings } = await replay(dir, BACKUP, EXPORT, '--network', fullNetworkId)
  const seconds = Math.round((performance.now() - startMs) / 1000)
  const seq = await forge(dir, wallet, validatorDirs)
  const [finding] = (await replay(dir, 'forged')).findings
  const isFound = finding?.seq === seq && finding.lines.some((line) => line.startsWith('party.collect: accept'))
  return {
    replay: { from, to, ...counts, seconds },
    unconfirmed: ok && from === 1 ? [] : [JSON.stringify({ from, findings })],
    unnoticed: isFound ? [] : [`the altered signature in ledger ${seq}: ${JSON.stringify(finding)}`]
  }
}
