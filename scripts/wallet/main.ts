/** `npm run wallet` checks that a wallet on the party line cannot pay twice, and can be audited. See docs/development/faults.md. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseOptions, readCount } from '../options.ts'
import { runScene } from './scene.ts'
import treasury from './treasury.ts'
import type { Wallet } from './wallet.ts'

const { values } = parseOptions('usage: npm run wallet -- [--wallet MODULE] [--payments 1000] [--keep NEW_DIR]', {
  options: { wallet: { type: 'string' }, payments: { type: 'string', default: '1000' }, keep: { type: 'string' } }
})
const payments = readCount(values.payments, 'payments', 1)
const wallet: Wallet = values.wallet ? (await import(pathToFileURL(resolve(values.wallet)).href)).default : treasury
const dir = values.keep === undefined ? await mkdtemp(join(tmpdir(), 'hp-wallet-')) : resolve(values.keep)
await mkdir(dir, { recursive: true })
const ending = new AbortController()
// A stalled node would outlive this process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => ending.abort(new Error('interrupted')))

try {
  const result = await runScene({ wallet, payments, dir, signal: ending.signal, log: console.error })
  const { unsigned, unrecorded, paymentsTwice, numbersTwice, unconfirmed, unnoticed, differed, ...counts } = result
  const faults = Object.entries({ unsigned, unrecorded, paymentsTwice, numbersTwice, unconfirmed, unnoticed })
  for (const report of differed) console.error(report)
  const sizes = Object.fromEntries(faults.map(([name, { length }]) => [name, length]))
  console.log(JSON.stringify({ ...counts, ...sizes, differed: differed.length }))
  for (const [name, [first]] of faults) if (first !== undefined) console.error(`FAILED: ${name}, such as ${first}`)
  process.exitCode = faults.some(([, { length }]) => length > 0) ? 1 : 0
} finally {
  if (values.keep === undefined) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
}
