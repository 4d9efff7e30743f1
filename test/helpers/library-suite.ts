/** The same contract on each of the libraries, and a stand-in for the node that serves it ledgers. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { promisify } from 'node:util'
import { onTestFinished } from 'vitest'
import { encodeFrame, isFrame, splitFrames } from '../../src/base/codec/frames.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { makeTempDir } from './cluster.ts'
import { MISSING_LANGUAGES } from './projects.ts'
import { compilePythonLibrary, findPython } from './python.ts'

export const LIBRARIES = [
  { language: 'node', interpreter: ['node'], program: 'suite.mjs' },
  { language: 'python', interpreter: ['python3', '-B'], program: 'suite.py' },
  { language: 'go', interpreter: [], program: 'suite' }
] as const

const COPIES = {
  'test/fixtures/sdk': '.',
  'dist/sdk/contract.js': 'hp-contract.mjs',
  'dist/sdk/hp_contract.py': 'hp_contract.py',
  'dist/sdk/hp.go': 'hp/hp.go',
  'templates/go/go.mod': 'go.mod',
  'templates/go/source.go': 'source.go'
}

let goProgram: Buffer | undefined

/** Returns the folder of the programs. */
export async function installLibrarySuite(): Promise<string> {
  const dir = await makeTempDir()
  for (const [from, to] of Object.entries(COPIES)) await cp(join(PACKAGE_DIR, from), join(dir, to), { recursive: true })
  await compilePythonLibrary(join(dir, 'hp_contract.py'), dir)
  if (MISSING_LANGUAGES.has('go')) return dir
  if (goProgram === undefined) {
    await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', 'suite'], { cwd: dir })
    goProgram = readFileSync(join(dir, 'suite'))
  } else writeFileSync(join(dir, 'suite'), goProgram, { mode: 0o755 })
  return dir
}

const KEY = 'f'.repeat(64)
let reads = 0

/** Runs ledgers or reads of one user in `dir`. */
export class ContractDriver {
  /** What the contract has written to standard error. */
  log = ''
  /** The lines of the last execution's events. */
  events = ''
  /** False plays a node before wire version 6. */
  takesEvents = true
  /** False plays a node before wire version 8. */
  takesPrivateEvents = true
  user = KEY
  time = 86_400
  /** Further keys of the ledger's object. */
  facts: object = {}
  readonly #dir: string
  readonly #argv: readonly string[]
  readonly #isResident: boolean
  #child: ChildProcess | undefined

  constructor(dir: string, argv: readonly string[], isResident: boolean) {
    this.#dir = dir
    this.#argv = argv[0] === 'python3' ? argv.with(0, findPython()) : argv
    this.#isResident = isResident
    onTestFinished(() => void this.#child?.kill('SIGKILL'))
  }

  /** Returns the answers; an error is `! ` and its text. Rejects with the log if the execution fails. */
  async run(requests: unknown[], readonly = false): Promise<unknown[]> {
    const lines = requests.map((request) => `${readonly ? '' : '\x1ea request '}${JSON.stringify(request)}`)
    const input = lines.map((line) => `${readonly ? line : line.replaceAll('\\', '\\\\')}\n`).join('')
    return (await this.#execute(Buffer.from(input), readonly)).map(({ kind, payload }) => {
      const text = payload.toString()
      return kind === 'json' ? JSON.parse(text) : kind === 'error' ? `! ${text}` : text
    })
  }

  /** Sends the messages as they are, in one ledger, and does not parse the answers. */
  send(messages: (string | Buffer)[]): Promise<{ kind: string; payload: Buffer }[]> {
    const frames = messages.map((message) => encodeFrame({ id: 'a', kind: 'request', payload: Buffer.from(message) }))
    return this.#execute(Buffer.concat(frames), false)
  }

  /** Returns all that the contract writes for this input. */
  output(input: Buffer, readonly: boolean): Promise<Buffer> {
    const privateEvents = this.takesEvents && this.takesPrivateEvents && !readonly ? 1 : undefined
    const facts = { lcl: KEY, time: `${this.time}`, unl: [KEY], pubkey: KEY, readonly, privateEvents, ...this.facts }
    return this.#isResident ? this.#runResident(facts, input) : this.#runOnce(facts, input)
  }

  async #execute(input: Buffer, readonly: boolean): Promise<{ kind: string; payload: Buffer }[]> {
    return splitFrames(await this.output(input, readonly))
      .filter(isFrame)
      .map(({ kind, payload }) => ({ kind, payload: Buffer.from(payload) }))
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name)
  }

  #open(name: string, content: string | Buffer): number {
    writeFileSync(join(this.#dir, name), content)
    return openSync(join(this.#dir, name), 'r+')
  }

  #spawn(given: object, more: (number | 'pipe')[]): ChildProcess {
    const stdio = [this.#open('stdin', JSON.stringify(given)), 'ignore' as const, 'pipe' as const, ...more]
    this.#child = spawn(this.#argv[0] as string, this.#argv.slice(1), { cwd: this.#dir, stdio })
    this.#child.stderr?.on('data', (chunk) => {
      this.log += chunk
    })
    for (const fd of stdio) if (typeof fd === 'number') closeSync(fd)
    return this.#child
  }

  async #runOnce(facts: { readonly: boolean }, input: Buffer): Promise<Buffer> {
    const files = { heard: '', said: '', input, output: '', events: '' }
    const fds = Object.entries(files).map(([name, text]) => this.#open(name, text))
    const events = this.takesEvents && !facts.readonly && { events: 7 }
    const [code] = await once(
      this.#spawn({ ...facts, ...events, npl: [3, 4], user: { [this.user]: [5, 6] } }, fds),
      'close'
    )
    if (code !== 0) throw new Error(`failed: ${this.log}`)
    this.events = readFileSync(join(this.#dir, 'events'), 'utf8')
    return readFileSync(join(this.#dir, 'output'))
  }

  #runResident(facts: { readonly: boolean }, input: Buffer): Promise<Buffer> {
    const child = this.#child ?? this.#spawn({ resident: [3, 4] }, ['pipe', 'pipe'])
    const [source, target] = child.stdio.slice(3) as Duplex[]
    const frame = (head: string, body: string | Buffer) =>
      Buffer.concat([Buffer.from(`${head} ${Buffer.byteLength(body)}\n`), Buffer.from(body)])
    const more = facts.readonly ? { state: `${++reads}` } : this.takesEvents && { events: true }
    const ledger = JSON.stringify({ ...facts, users: [this.user], ...more })
    source?.write(
      Buffer.concat([
        frame(`party ${KEY}`, '1.0 "stale"'),
        frame(`input ${this.user}`, input),
        frame('ledger -', ledger)
      ])
    )
    return new Promise((resolve, reject) => {
      let text = ''
      child.removeAllListeners('close').on('close', () => {
        this.#child = undefined
        reject(new Error(`failed: ${this.log}`))
      })
      target?.removeAllListeners('data').setEncoding('latin1')
      target?.on('data', (chunk) => {
        text += chunk
        if (!text.endsWith('done - 0\n')) return
        const bodies = { output: '', events: '', party: '', sqlite: '', done: '' }
        for (let rest = Buffer.from(text, 'latin1'); rest.length > 0;) {
          const start = rest.indexOf(10) + 1
          const [kind, , length] = rest.toString('latin1', 0, start).split(' ')
          bodies[kind as keyof typeof bodies] += rest.toString('latin1', start, start + Number(length))
          rest = rest.subarray(start + Number(length))
        }
        this.events = Buffer.from(bodies.events, 'latin1').toString()
        resolve(Buffer.from(bodies.output, 'latin1'))
      })
    })
  }
}
