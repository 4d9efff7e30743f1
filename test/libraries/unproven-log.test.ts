import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { installLibrarySuite } from '../helpers/library-suite.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.ts'
import { makeDir, makeExecution, makeRunner } from '../unit/contract/helpers.ts'

const programs = await installLibrarySuite()

/** Each program flips the byte that its request names, in the bytes that the library reads from the log or its index. */
const PROGRAMS = {
  python: `
import builtins, io
from hp_contract import serve
damage, real_open = [None, 0], open
def damaged_open(path, mode="r", *more, **named):
    if mode != "rb" or not str(path).endswith(str(damage[0])):
        return real_open(path, mode, *more, **named)
    data = bytearray(real_open(path, "rb").read())
    data[damage[1]] ^= 1
    return io.BytesIO(data)
builtins.open = damaged_open
def handle(request, ledger):
    damage[:] = request.json()
    ledger.db.execute("insert into t values (1)")
serve(handle, migrations=["create table t(a); insert into t values (zeroblob(2000000))"])
`,
  node: `
import fs from 'node:fs'
import { serve } from './hp-contract.mjs'
let damage = []
const read = fs.readFileSync
fs.readFileSync = (path, ...more) => {
  const data = read(path, ...more)
  if (String(path).endsWith(damage[0])) data[(data.length + damage[1]) % data.length] ^= 1
  return data
}
serve((request, ledger) => {
  damage = request.json()
  ledger.db.exec('insert into t values (1)')
}, { migrations: ['create table t(a); insert into t values (zeroblob(2000000))'] })
`
}

const DAMAGE = [
  ['the salt', '-wal', 16],
  ["a frame's page number", '-wal', 35],
  ["the commit's size", '-wal', -4096 - 17],
  ['the count of frames', '-shm', 16],
  ['a listed page number', '-shm', 136]
] as const

for (const { name, language, wanted, install } of SQLITE_BUILDS.filter(({ name }) => /system|node:/.test(name))) {
  describe(`a log of ${name}`, { timeout: 600_000, ...wanted, ...NEEDS_LINUX }, () => {
    it.each(DAMAGE)('fails the execution if %s is not what SQLite committed', async (_, suffix, offset) => {
      const [dir, program] = [makeDir(), join(programs, language === 'node' ? 'damage.mjs' : 'damage.py')]
      fs.mkdirSync(join(dir, 'state'))
      fs.writeFileSync(program, PROGRAMS[language])
      const [binary = '', ...args] = [...(await install()), program]
      const runner = makeRunner(binary, { dir, args, settings: ['resident=true'] })
      const run = (damage: unknown) =>
        runner.execute({ ...makeExecution([[`${JSON.stringify(damage)}\n`]]), continues: true })
      expect(await run(['nothing', 0])).toMatchObject({ reason: null, written: [expect.anything()] })
      expect((await run([suffix, offset])).reason).not.toBeNull()
      await runner.stop()
      const logs = fs.readdirSync(join(dir, 'log')).map((file) => fs.readFileSync(join(dir, 'log', file), 'utf8'))
      expect(logs.join()).toContain('does not hold what SQLite has committed')
    })
  })
}
