import { Writable } from 'node:stream'
import { expect, it } from 'vitest'
import { createLogger } from '../../../src/cli/terminal/log.js'

it('a log that nobody reads does not fill the memory, and says how much it lost', () => {
  const taken: string[] = []
  let goOn = (): void => {}
  const out = new Writable({
    decodeStrings: false,
    write: (line, _encoding, done) => {
      taken.push(String(line))
      goOn = done
    }
  })
  const log = createLogger('info', out as NodeJS.WriteStream)
  for (let count = 0; count < 20_000; count++) log.info('x'.repeat(1000))
  expect(out.writableLength).toBeLessThan(5 * 1024 * 1024)
  while (out.writableLength > 0) goOn()
  log.info('read again')
  while (out.writableLength > 0) goOn()
  const [last, before] = taken
    .slice(-2)
    .reverse()
    .map((line) => JSON.parse(line))
  expect(last.msg).toBe('read again')
  expect(before).toMatchObject({ level: 40, msg: 'Log lines were dropped: nobody read them.' })
  expect(before.dropped).toBe(20_000 - (taken.length - 2))
})
