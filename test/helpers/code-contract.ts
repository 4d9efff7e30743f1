/** A contract that runs each request as the body of a function, so that a test shows the calls that it is about. */
import fs from 'node:fs'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { makeDir } from '../unit/contract/helpers.ts'
import { ContractDriver } from './library-suite.ts'

export const FAILED = '! the contract failed on this request'

/** Each function is written out, because the libraries refuse steps that one closure has made. */
function listSteps(migrations: string[], head: string): string {
  const toCode = (step: string) =>
    step.startsWith('()') ? `${head} run(${JSON.stringify(step.slice(2))}, ledger)` : JSON.stringify(step)
  return `[${migrations.map(toCode).join(', ')}]`
}

/** A body sees `ledger`, `db` and `Refusal`, and what `head` defines. A migration that begins with `()` is such a body too. */
const PROGRAMS = {
  node: (head: string, migrations: string[]) => `
import { Refusal, serve } from './hp-contract.mjs'
const kept = {}
let current
${head}
function run(body, ledger) {
  current = ledger
  const db = ledger.db
  return eval('(async () => {' + body + '\\n})()')
}
const migrations = ${listSteps(migrations, '(ledger) =>')}
serve(async (request, ledger) => ({ value: (await run(request.json(), ledger)) ?? null }), { migrations })
`,
  python: (head: string, migrations: string[]) => `
import sqlite3, textwrap
from hp_contract import Refusal, serve
kept = {}
${head}
def run(body, ledger):
    global current
    current = ledger
    exec("def body(ledger, db):\\n" + textwrap.indent(textwrap.dedent(body), " "), globals())
    return globals()["body"](ledger, ledger.db)
migrations = ${listSteps(migrations, 'lambda ledger:')}
serve(lambda request, ledger: {"value": run(request.json(), ledger)}, migrations=migrations)
`
}

export interface CodeOptions {
  language: 'node' | 'python'
  interpreter: readonly string[]
  head?: string
  migrations?: string[]
  isResident?: boolean
  /** The text of another library than today's. */
  library?: string
}

export function startCodeContract(options: CodeOptions) {
  const { language, interpreter, head = '', migrations = [], isResident, library } = options
  const dir = makeDir()
  const program = language === 'node' ? 'contract.mjs' : 'contract.py'
  fs.mkdirSync(join(dir, 'state'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'hp-contract.mjs'))
  fs.copyFileSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))
  if (library !== undefined)
    fs.writeFileSync(join(dir, language === 'node' ? 'hp-contract.mjs' : 'hp_contract.py'), library)
  fs.writeFileSync(join(dir, program), PROGRAMS[language](head, migrations))
  const start = () => new ContractDriver(dir, [...interpreter, program], isResident ?? true)
  const [writer, reader] = [start(), start()]
  const unwrap = (answers: unknown[]) => answers.map((each) => (typeof each === 'string' ? each : Object(each).value))
  return {
    dir,
    log: () => writer.log + reader.log,
    bytes: () => fs.readFileSync(join(dir, 'state/db.sqlite')),
    /** Runs one ledger. */
    run: async (...bodies: string[]) => unwrap(await writer.run(bodies)),
    read: async (body: string) => unwrap(await reader.run([body], true))[0]
  }
}
