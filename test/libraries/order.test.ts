import { execFile } from 'node:child_process'
import { cp, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WIRE } from '../../src/base/model/wire.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { closeLedger } from '../../src/consensus/close-ledger.ts'
import { ContractRunner, DEFAULT_LIMITS } from '../../src/contract/index.ts'
import { executionOf } from '../../src/engine/run/run.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { findPython } from '../helpers/python.ts'
import { hashOf, makeConfig, makeProposal, TIP } from '../unit/consensus/helpers.ts'

/** Each of these contracts answers `add 1` with the number of requests so far. */
const COPIES = {
  'test/fixtures/budget': '.',
  'dist/sdk/contract.js': 'hp-contract.mjs',
  'dist/sdk/hp_contract.py': 'hp_contract.py',
  'dist/sdk/hp.go': 'hp/hp.go',
  'templates/go/go.mod': 'go.mod',
  'templates/c': 'c',
  'templates/rust/src': 'rust'
}
const bin = await makeTempDir()
for (const [from, to] of Object.entries(COPIES)) await cp(join(PACKAGE_DIR, from), join(bin, to), { recursive: true })

const LIBRARIES = [
  { language: 'node', command: [process.execPath, join(bin, 'contract.mjs')], modes: [false, true] },
  { language: 'python', command: ['python3', '-B', join(bin, 'contract.py')], modes: [false, true] },
  { language: 'go', build: 'go build -buildvcs=false -o in-go', command: [join(bin, 'in-go')], modes: [false, true] },
  { language: 'c', build: 'cc -o in-c c/contract.c c/hp.c', command: [join(bin, 'in-c')], modes: [false] },
  {
    language: 'rust',
    build: 'rustc --edition 2021 -o in-rust rust/main.rs',
    command: [join(bin, 'in-rust')],
    modes: [false]
  }
] as const

/** The first key is the lowest that anybody could find. */
const SENDERS = ['0'.repeat(64), ...Array.from({ length: 11 }, (_, index) => hashOf(`user ${index}`))]
const LISTENERS = [hashOf('listener 0'), hashOf('listener 1')]

function close(wireVersion: number) {
  const config = { ...makeConfig(1), wireVersion }
  const inputs = SENDERS.map((user) => ({ user, id: hashOf(user) }))
  const proposal = makeProposal(config.unl[0] as string, { inputs, users: LISTENERS })
  for (const input of proposal.inputs) input.content = Buffer.from('add 1\n')
  const ledger = closeLedger(TIP, [proposal], config)
  return { execution: executionOf(ledger, config), agreed: ledger.inputs.map(({ user }) => user) }
}

for (const library of LIBRARIES) {
  describe(`the ${library.language} library`, needsLanguage(library.language), () => {
    it("serves users in the ledger's order, and by their keys in ledgers of older releases", async () => {
      if ('build' in library) await promisify(execFile)('sh', ['-c', library.build], { cwd: bin })
      for (const isResident of library.modes) {
        const dir = await makeTempDir()
        await mkdir(join(dir, 'state'))
        const [command, ...args] = library.command
        const binary = command === 'python3' ? findPython() : command
        const runner = new ContractRunner({
          binary,
          args,
          dir,
          logDir: join(dir, 'log'),
          sandbox: { mode: 'off' },
          settings: [`resident=${isResident}`],
          publicKey: hashOf('node'),
          limits: DEFAULT_LIMITS,
          log: pino({ level: 'silent' })
        })
        onTestFinished(() => runner.stop())
        const served = async ({ execution }: ReturnType<typeof close>) => {
          const { outputs } = await runner.execute({ ...execution, isUntimed: true })
          const countOf = ({ content }: { content: Uint8Array }) => Number(Buffer.from(content))
          return outputs.toSorted((a, b) => countOf(a) - countOf(b)).map(({ user }) => user)
        }
        const today = close(WIRE.unforeseenOrder)
        expect(today.agreed[0]).not.toBe(SENDERS[0])
        expect(await served(today)).toEqual(today.agreed)
        // After a deploy, any program can be told of a stop. Those that search their standard input must not trip over it.
        const stopped = [{ user: LISTENERS[0] as string, first: 0, last: 0, reason: 'time lcl user readonly true' }]
        expect(await served({ ...today, execution: { ...today.execution, stopped } })).toEqual(today.agreed)
        expect(await served(close(WIRE.unforeseenOrder - 1))).toEqual(SENDERS.toSorted())
      }
    }, 180_000)
  })
}
