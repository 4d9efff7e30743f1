/** Makes and caches an aged node: a folder with the project `app`, and its stopped validator `node`. */
import { execFile } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { contractPaths, loadConfig } from '../../../dist/config/index.js'
import { createGenesis } from '../../../dist/engine/peers/genesis.js'
import { withStateStore } from '../../../dist/engine/replication/stopped.js'
import { MAIN } from '../../../test/helpers/node-process.ts'
import { type HistoryFacts, writeHistory } from './history.ts'
import { ThrowawaySigner } from './throwaway-signer.ts'

/** Raise this when the generated data changes, so that cached nodes are made again. */
const EDITION = 1

export interface Size {
  ledgers: number
  attachments: number
  attachmentBytes: number
  /** The number of the oldest ledger. */
  first: number
}

export type Facts = Size & HistoryFacts

export const readFacts = (dir: string): Facts => JSON.parse(fs.readFileSync(join(dir, 'facts.json'), 'utf8'))

export function configure(node: string, values: Record<string, unknown>): void {
  const path = join(node, 'cfg/hp.cfg')
  fs.writeFileSync(path, JSON.stringify({ ...JSON.parse(fs.readFileSync(path, 'utf8')), ...values }))
}

/**
 * Returns the folder in `cache`, which appears whole or not at all. Run only copies of it.
 *
 * @param main the build that founds the network. An older one cannot run a newer one's wire version.
 */
export async function obtainFixture(cache: string, size: Size, main = MAIN): Promise<string> {
  const founder = hash('sha256', main).slice(0, 8)
  const content = `${size.ledgers}-${size.attachments}x${size.attachmentBytes}-from-${size.first}`
  const dir = join(cache, `${content}-by-${founder}-v${EDITION}`)
  if (fs.existsSync(dir)) return dir
  console.error(`making ${dir}`)
  fs.mkdirSync(cache, { recursive: true })
  const draft = fs.mkdtempSync(join(cache, 'making-'))
  try {
    await makeFixture(draft, size, main)
    if (!fs.existsSync(dir)) fs.renameSync(draft, dir)
  } finally {
    fs.rmSync(draft, { recursive: true, force: true })
  }
  return dir
}

export async function makeFixture(dir: string, size: Size, main = MAIN): Promise<void> {
  const run = (...args: string[]) => promisify(execFile)(process.execPath, [main, ...args], { cwd: dir })
  await run('init', 'app', '--template', 'node')
  fs.copyFileSync(new URL('contract.mjs', import.meta.url), join(dir, 'app/bin/contract.mjs'))
  await run('new', 'node', '--binary', 'app', '--open')
  const node = join(dir, 'node')
  const paths = contractPaths(node)
  const seed = (await loadConfig(node)).keys.secretKey.subarray(0, 32)
  const validators = [new ThrowawaySigner(seed), ...Array.from({ length: 3 }, () => new ThrowawaySigner())]
  configure(node, { unl: validators.map(({ publicKey }) => publicKey), ip: '127.0.0.1' })
  for (let index = 0; index < size.attachments; index++)
    writeAttachment(paths.state, `${index}.pdf`, randomBytes(size.attachmentBytes))
  const stateRoot = await withStateStore(node, async (state) => {
    const { root } = await state.scan()
    await state.commit(root)
    return root
  })
  const { contractId, consensus } = await loadConfig(node)
  const genesis = createGenesis(contractId, consensus, stateRoot)
  const range = { first: size.first, last: size.first + size.ledgers - 1 }
  const facts = await writeHistory(paths.ledgers, { genesis, validators, ...range })
  fs.writeFileSync(join(dir, 'facts.json'), JSON.stringify({ ...size, ...facts } satisfies Facts))
}

/** Writes the two files that `ledger.files` keeps of an upload. */
function writeAttachment(state: string, name: string, bytes: Buffer): void {
  const id = randomBytes(16).toString('hex')
  const folder = join(state, 'hp-files', id.slice(0, 2))
  const description = { hash: hash('sha256', bytes), id, name, size: bytes.length, type: 'application/pdf' }
  fs.mkdirSync(folder, { recursive: true })
  fs.writeFileSync(join(folder, `${id}.0`), bytes)
  fs.writeFileSync(join(folder, `${id}.json`), JSON.stringify(description))
}
