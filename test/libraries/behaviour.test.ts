import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { waitUntil } from '../helpers/wait.ts'

const programs = await installLibrarySuite()
const FAILED = '! the contract failed on this request'

for (const { language, interpreter, program } of LIBRARIES) {
  for (const isResident of [false, true]) {
    describe(`the library for ${language}, ${isResident ? 'resident' : 'restarted'}`, needsLanguage(language), () => {
      const start = (dir: string, ...args: string[]) =>
        new ContractDriver(dir, [...interpreter, join(programs, program), ...args], isResident)
      async function startEmpty(...args: string[]) {
        const dir = await makeTempDir()
        mkdirSync(join(dir, 'state'))
        return { dir, contract: start(dir, ...args) }
      }

      it('pages through a range, which sees the changes of its own ledger', async () => {
        const { contract } = await startEmpty()
        await contract.run(['a', 'b/1', 'b/2', 'b/3', 'b/5', 'c'].map((key) => ['set', key, key]))
        const page = (...keys: string[]) => keys.map((key) => [key, key])
        const answers = await contract.run([
          ['delete', 'b/2'],
          ['set', 'b/4', 'b/4'],
          ['range', 'b/', { limit: 2 }],
          ['range', 'b/', { limit: 2, from: 'b/4', to: null }],
          ['range', '', { from: 'a!', to: 'b/4' }],
          ['range', '', { limit: -1 }]
        ])
        expect(answers.slice(2)).toEqual([
          [page('b/1', 'b/3'), 'b/4'],
          [page('b/4', 'b/5'), null],
          [page('b/1', 'b/3'), null],
          '! a limit must be a whole number above 0'
        ])
      })

      it('reads a store of one file a key, and moves it into the tree', async () => {
        const { dir, contract } = await startEmpty()
        mkdirSync(join(dir, 'state/kv'))
        const files = { 'log%2F1': '1', 'é%0A%25': '\ufeff{\r\n\t"a": "b c"\r\n}\r\n', gone: '2' }
        for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, `state/kv/${name}.json`), text)
        expect(await start(dir).run([['keys', '']], true)).toEqual([['gone', 'log/1', 'é\n%']])
        await contract.run([['delete', 'gone']])
        expect(() => readFileSync(join(dir, 'state/kv'))).toThrow('ENOENT')
        const entries = Object.entries({ 'log/1': 1, 'é\n%': { a: 'b c' } })
        expect(await contract.run([['range', '', {}]])).toEqual([[entries, null]])
      })

      it('logs an error with its time, request, user and ledger', async () => {
        const { contract } = await startEmpty()
        await contract.send([`["lossy",\n"é${'a'.repeat(70)}"]`])
        await waitUntil('the error', () => contract.log.includes('failed in'))
        const request = `request a '["lossy",\\x0a"\\xc3\\xa9${'a'.repeat(67)}...'`
        const [, time = '', rest] = /^(\S+) (.*)/.exec(contract.log) ?? []
        expect(new Date(time).toISOString()).toBe(time)
        expect(rest).toBe(`${request} of user ${contract.user} failed in ledger ${'f'.repeat(64)}:`)
      })

      it('refuses a value of which JSON would keep nothing', async () => {
        const { contract } = await startEmpty()
        expect(
          await contract.run([
            ['lossy', 'a'],
            ['keys', '']
          ])
        ).toEqual([FAILED, []])
        await waitUntil('the reason', () => /JSON cannot hold|not JSON serializable/.test(contract.log))
      })

      it('runs each migration once, and no read before it', async () => {
        const { dir, contract } = await startEmpty('count')
        const get = [['get', 'migrated']]
        expect([await contract.run(get), await contract.run(get)]).toEqual([[1], [1]])
        const reader = start(dir, 'count', 'count')
        expect(await reader.run(get, true)).toEqual([
          '! the state is not migrated yet: read again after the next ledger'
        ])
        expect(await start(dir, 'count', 'count').run(get)).toEqual([2])
        expect(await reader.run(get, true)).toEqual([2])
        await expect(start(dir, 'count', 'count', 'fail').run(get)).rejects.toThrow(/migration 3 failed.*not today/)
      })

      if (language === 'node') {
        it('ends its log with the error of a failed migration', async () => {
          const { contract } = await startEmpty('crash')
          await expect(contract.run([])).rejects.toThrow('failed')
          await waitUntil('the cause', () => /\nmigration 1 failed.*: old data\n$/.test(contract.log))
        })
      }

      if (language !== 'go') {
        it('fails only the request of a handler that never finishes', async () => {
          const { contract } = await startEmpty()
          const answers = await contract.run([
            ['set', 'a', 1],
            ['hang', 'a'],
            ['hang', 'a'],
            ['get', 'a']
          ])
          expect(answers).toEqual([null, FAILED, FAILED, 1])
        })

        it('says that a change came after its request', async () => {
          const { dir, contract } = await startEmpty()
          await contract.run([['late', 'a']]).catch(() => {})
          await waitUntil('the reason', () => contract.log.includes('state.set came after its request had ended'))
          expect(await start(dir).run([['keys', '']])).toEqual([[]])
        })
      }

      // Nothing runs after Python's os._exit or Go's os.Exit, so only a resident program's missing answer shows them.
      if (isResident || language === 'node') {
        it('fails the ledger if a handler exits with 0', async () => {
          const { contract } = await startEmpty()
          await expect(contract.run([['set', 'a', 1], ['exit']])).rejects.toThrow('failed')
        })
      }

      // Node.js needs a thread for this, which would cost too much at every start.
      if (isResident) {
        it('logs where an endless loop is', async () => {
          const { contract } = await startEmpty()
          contract.run([['loop']]).catch(() => {})
          await waitUntil('a stack', () => /spin/.test(contract.log) && /suite\.(mjs|py|go)\D+\d/.test(contract.log))
        })
      }

      if (isResident && language === 'node') {
        it("logs a bundle's loop at its source, wherever the source map lies", async () => {
          const { dir } = await startEmpty()
          const bundle = (name: string, sourcemap: 'inline' | 'external', source: string) => {
            const { code, map } = transformSync(source, { sourcemap, sourcefile: `src/${name}.ts`, minify: true })
            writeFileSync(join(dir, `${name}.mjs`), map === '' ? code : `${code}//# sourceMappingURL=${name}.map`)
            writeFileSync(join(dir, `${name}.map`), map)
          }
          const library = JSON.stringify(join(programs, 'hp-contract.mjs'))
          bundle('spin', 'inline', '\nexport function spin() { for (;;); }')
          bundle(
            'main',
            'external',
            `import { serve } from ${library}\nimport { spin } from './spin.mjs'\nserve(() => spin())`
          )
          const contract = new ContractDriver(dir, [...interpreter, join(dir, 'main.mjs')], true)
          contract.run(['loop']).catch(() => {})
          await waitUntil('a stack', () => contract.log.includes('is here'))
          expect(contract.log).toMatch(/\/src\/spin\.ts:2\)\n.*\/src\/main\.ts:3\)\n.*hp-contract\.mjs:\d/)
        })

        it('opens no debugger at SIGUSR1', async () => {
          const { contract } = await startEmpty()
          await contract.run([['set', 'a', 1]])
          contract.signal('SIGUSR1')
          await contract.run([['set', 'a', 2]])
          await expect(contract.run([['exit']])).rejects.toThrow('failed')
          expect(contract.log).not.toMatch(/debugger|inspector/i)
        })
      }

      if (language === 'go') return
      describe('ledger.db', () => {
        it('keeps what requests did, undoes a failed one, and has the agreed time', async () => {
          const { dir, contract } = await startEmpty('table')
          const select = ['sql', 'select * from t']
          const rows = [';', 1].map((value) => [value, '1970-01-02 00:00:00'])
          const answers = await contract.run([
            ['sql', 'insert into t(a) values (1)'],
            ['sql', 'delete from t', 'refuse'],
            ['sql', 'no SQL'],
            select
          ])
          expect(answers).toEqual([null, '! no', FAILED, rows])
          const reader = start(dir, 'table')
          expect(await reader.run([select], true)).toEqual([rows])
          expect(await reader.run([['sql', 'delete from t']], true)).toEqual(['! a read cannot change the state'])
          await contract.run([['sql', 'delete from t']])
          expect(await reader.run([select], true)).toEqual([[]])
        })

        it('undoes a request that fails while it reads the rows of its change', async () => {
          const { contract } = await startEmpty('table')
          const answers = await contract.run([
            ['first', 'insert into t(a) values (1), (2), (3) returning a'],
            ['sql', 'select count(*) from t']
          ])
          expect(answers).toEqual(['! no', [[1]]])
        })

        it('keeps the rows that refer to a rebuilt table, and checks foreign keys after the migrations', async () => {
          const { dir, contract } = await startEmpty('parents', 'rebuild')
          const count = ['sql', 'select count(*) from child']
          const answers = await contract.run([count, ['sql', 'insert into child values (2)']])
          expect(answers).toEqual([[[1]], FAILED])
          const orphaning = start(dir, 'parents', 'rebuild', 'orphan')
          await expect(orphaning.run([count])).rejects.toThrow('a row of child without its parent')
        })

        it("keeps SQLite's version out of the file", async () => {
          const { dir, contract } = await startEmpty('table')
          for (const value of [1, 2]) {
            await contract.run([['sql', `insert into t(a) values (${value})`]])
            expect(readFileSync(join(dir, 'state/db.sqlite')).readUInt32BE(96)).toBe(3_000_000)
          }
        })
      })
    })
  }
}
