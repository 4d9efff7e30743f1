import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { checkEvents, splitEvents, splitReaders } from '../../src/base/codec/events/list.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'

const programs = await installLibrarySuite()
const BAD_TOPIC = '! a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -'
const TOO_MANY = '! too many events in one ledger'

for (const { language, interpreter, program } of LIBRARIES) {
  for (const isResident of [false, true]) {
    describe(`events in ${language}, ${isResident ? 'resident' : 'restarted'}`, needsLanguage(language), () => {
      async function start() {
        const dir = await makeTempDir()
        mkdirSync(join(dir, 'state'))
        return new ContractDriver(dir, [...interpreter, join(programs, program)], isResident)
      }

      it('writes a line for each, and none for a request that is refused', async () => {
        const contract = await start()
        const longest = 'Az09_./:-'.padEnd(200, 'x')
        const cases: [request: unknown[], answer: string | null][] = [
          [['emit', 'bids/7', { by: 'é\r\n<', price: 5 }], null],
          [['flood', 'undone', [2, 1, 'refuse']], '! no'],
          [['emit', longest], null],
          ...['', 'a b', 'a\n', 'a*', 'é', `${longest}x`].map((topic): [unknown[], string] => [
            ['emit', topic, 1],
            BAD_TOPIC
          ]),
          [['flood', 'a', [1, 65_532, '']], '! the event is too large'],
          [['nest', 'a', 129], '! the event is nested too deeply'],
          [['emit', 'last', 'text'], null]
        ]
        expect(await contract.run(cases.map(([request]) => request))).toEqual(cases.map(([, answer]) => answer))
        expect(contract.events).toBe(`bids/7 {"by":"é\\r\\n<","price":5}\n${longest} null\nlast "text"\n`)
        if (!isResident) return
        await contract.run([['get', 'a']])
        expect(contract.events).toBe('')
      })

      it('refuses them in a read, and where the node takes none', async () => {
        const [reader, old] = [await start(), await start()]
        old.takesEvents = false
        expect(await reader.run([['emit', 'a', 1]], true)).toEqual(['! a read cannot emit events'])
        expect(await old.run([['emit', 'a', 1]])).toEqual(['! events need wire version 6: update all validators'])
        expect(reader.events + old.events).toBe('')
      })

      it('names the users of a private one, and never makes it public instead', async () => {
        const contract = await start()
        const ada = 'a'.repeat(64)
        const bob = 'b'.repeat(64)
        const badKeys = [[ada, null], [`${ada}\n`], [`${ada},${bob}`], ['']]
        const lists = [[bob, ada.toUpperCase(), bob], [], ...badKeys]
        const answers = await contract.run(lists.map((users) => ['emitTo', 'a', users]))
        expect(answers).toEqual([
          null,
          null,
          ...badKeys.map(() => "! an event's users must be public keys of 64 hex digits")
        ])
        expect(contract.events).toBe(`~${ada},${bob} a 1\n`)
        contract.takesPrivateEvents = false
        const refusal = '! private events need wire version 8: update all validators'
        expect([await contract.run([['emitTo', 'a', [ada]]]), contract.events]).toEqual([[refusal], ''])
      })

      // Both kinds of program share the code of the bounds.
      if (isResident) {
        it('spreads 10,000 users over lines that a node takes, and names each once', async () => {
          const contract = await start()
          const keys = Array.from({ length: 10_000 }, (_, at) => at.toString(16).padStart(64, '0'))
          expect(await contract.run([['emitTo', 'a', [...keys, ...keys.slice(0, 9)]]])).toEqual([null])
          const list = Buffer.from(contract.events)
          expect(checkEvents(list, true)).toBeNull()
          const lines = splitEvents(list).map(splitReaders)
          expect(lines.map(({ event }) => event)).toEqual(Array(10).fill('a 1'))
          expect(lines.flatMap(({ readers }) => readers)).toEqual(keys)
          expect(
            await contract.run([
              ['flood', 'a', [60, 65_531, '']],
              ['emitTo', 'a', keys]
            ])
          ).toEqual([null, TOO_MANY])
          expect(contract.events).not.toContain('~')
        })

        it('fills a ledger to its bounds, and refuses only the request beyond them', async () => {
          const contract = await start()
          const flood = (count: number, size: number, end = '') => ['flood', 'a', [count, size, end]]
          const large = [flood(63, 65_531), flood(2, 65_531), flood(1, 65_531), flood(1, 0)]
          expect(await contract.run(large)).toEqual([null, TOO_MANY, null, TOO_MANY])
          expect(contract.events.length).toBe(4 * 1024 * 1024)
          expect(await contract.run([flood(65_535, 0), flood(2, 0), flood(1, 0)])).toEqual([null, TOO_MANY, null])
          expect(contract.events.length).toBe(65_536 * 'a ""\n'.length)
        })
      }
    })
  }
}
