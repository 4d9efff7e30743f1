/** Keeps what takes long to make: the rivals' programs and the filled databases. An entry's name follows from its source. */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FIRST_BALANCE } from '../../../test/helpers/bank.ts'

const COMETBFT_VERSION = 'v0.40.1'
const POCKETBASE_VERSION = 'v0.36.0'
const APPLICATION = fileURLToPath(new URL('abci', import.meta.url))

/** Makes the table and the rows that the migration and the command `open` of test/fixtures/bank/db.py make. */
const FILL = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
db.execute("create table account(id integer primary key, balance, note)")
db.executemany("insert into account values (?, ${FIRST_BALANCE}, ?)", ((id, "x" * 180) for id in range(int(sys.argv[2]))))
db.commit()`

const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 12)

function run(program: string, args: string[], options: { cwd?: string; env?: NodeJS.ProcessEnv } = {}): void {
  // Only the table goes to stdout.
  const { status, error } = spawnSync(program, args, { ...options, stdio: ['ignore', 2, 2] })
  if (error !== undefined) throw new Error(`cannot run ${program} (${error.message}): install it`)
  if (status !== 0) throw new Error(`${program} ${args[0]} has failed`)
}

export class Cache {
  readonly dir: string

  constructor(dir: string) {
    this.dir = dir
  }

  /** Its manual recommends the tag `nodebug` for production: debug messages cost time even if they are not logged. */
  cometbft(): string {
    return this.#obtain(`cometbft-${COMETBFT_VERSION}-nodebug`, 'cometbft', (dir) => {
      const env = { ...process.env, GOBIN: dir }
      run('go', ['install', '-tags', 'nodebug', `github.com/cometbft/cometbft/cmd/cometbft@${COMETBFT_VERSION}`], {
        env
      })
    })
  }

  pocketbase(): string {
    return this.#obtain(`pocketbase-${POCKETBASE_VERSION}`, 'base', (dir) => {
      const env = { ...process.env, GOBIN: dir, CGO_ENABLED: '0' }
      run('go', ['install', `github.com/pocketbase/pocketbase/examples/base@${POCKETBASE_VERSION}`], { env })
    })
  }

  /** Vets and builds the bank for CometBFT. The project's lint leaves that to this place, because it needs CometBFT's modules. */
  application(): string {
    const sources = readdirSync(APPLICATION).filter((name) => /\.(go|mod|sum)$/.test(name))
    const text = sources.map((name) => readFileSync(join(APPLICATION, name), 'utf8')).join()
    return this.#obtain(`abci-${digestOf(text)}`, 'bank', (dir) => {
      run('go', ['vet', '.'], { cwd: APPLICATION })
      run('go', ['build', '-o', join(dir, 'bank'), '.'], { cwd: APPLICATION })
    })
  }

  /** The SQLite database of a bank whose accounts are open. */
  database(accounts: number): string {
    return this.#obtain(`accounts-${accounts}-${digestOf(FILL)}.sqlite`, 'db', (dir) =>
      run('python3', ['-c', FILL, join(dir, 'db'), String(accounts)])
    )
  }

  /** `make` writes `file` into an empty folder. An entry appears whole or not at all, also when two runs share the cache. */
  #obtain(name: string, file: string, make: (dir: string) => void): string {
    const path = join(this.dir, name)
    if (existsSync(path)) return path
    console.error(`making ${path}`)
    mkdirSync(this.dir, { recursive: true })
    const aside = mkdtempSync(join(this.dir, 'making-'))
    try {
      make(aside)
      renameSync(join(aside, file), path)
    } finally {
      rmSync(aside, { recursive: true, force: true })
    }
    return path
  }
}
