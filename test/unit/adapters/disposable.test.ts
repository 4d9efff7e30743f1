import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.ts'
import { findEntry } from '../../../src/adapters/http/disposable.ts'
import { judgeRead } from '../../../src/adapters/http/read-verdict.ts'
import { type AdapterOptions, checkOption } from '../../../src/adapters/options.ts'
import { describeWritten, proposeDisposable } from '../../../src/cli/debug/check/adapters/disposable.ts'

const argumentsOf = (options: Partial<AdapterOptions>) => toArguments({ name: 'http', options, words: ['app'] })

describe('the option disposable', () => {
  it('matches whole names only', () => {
    const list = ['cache/', '*.log', 'bin/var/tmp/', 'state/seen', 'table:hits']
    const listed = ['cache/', 'a/cache/b/c', 'a/app.log', 'var/tmp/a', 'seen']
    const others = [
      'cache',
      'geo_cache/a',
      'log.json',
      'a.log/b',
      'a.log/',
      'db/000003.log',
      'a/var/tmp/b',
      'var/',
      'a/seen',
      'hits'
    ]
    expect([...listed, ...others].filter((path) => findEntry(list, { path }))).toEqual(listed)
    const tables = ['Hits', 'top_hits', 'room_temp', 'cache', 'a.log']
    expect(tables.filter((table) => findEntry(list, { path: 'db', table }))).toEqual(['Hits'])
  })

  it('travels in arguments, also if it is empty', () => {
    for (const disposable of [[], ['state/größe 100%/', 'table:a=b']]) {
      const args = argumentsOf({ disposable, writes: ['/a'] })
      expect(parseArguments(args)?.options).toEqual({ disposable, writes: ['/a'] })
    }
    for (const wrong of ['cache/', [''], ['/tmp/'], ['var/tmp/'], ['state/../a'], ['table: a'], ['\ud800'], [1]])
      expect(checkOption('disposable', wrong)).toContain('such as')
  })

  it('spares a read its ledger only if it covers all that the read may have written', () => {
    const facts = { changes: [{ path: 'a.log' }], stray: null, status: 500, hasReadOnlyFiles: false, isExcepted: false }
    expect(judgeRead(facts, ['*.log'])).toEqual({ needsLedger: false, droppedBy: ['*.log'] })
    for (const more of [
      { changes: [{ path: 'a.log' }, { path: 'a' }] },
      { stray: 'bin/a' },
      { hasReadOnlyFiles: true }
    ])
      expect(judgeRead({ ...facts, ...more }, ['*.log']).needsLedger).toBe(true)
  })

  it('is proposed for logs and caches, and not beside data', () => {
    const propose = (...written: string[]) => proposeDisposable(written, {}, '')[0]?.value
    expect(propose('table:AccessLog', 'state/var/tmp/a')).toEqual(['table:AccessLog', 'state/var/tmp/'])
    for (const data of ['table:room_temp', 'state/tmp/sess_1']) expect(propose('table:log', data)).toBeUndefined()
  })

  it('is never offered for sessions or tokens, also not for a folder in which a login has put them', () => {
    expect(proposeDisposable(['state/tmp/page'], {}, '', ['state/tmp/sess_1'])).toEqual([])
    for (const name of ['table:django_session', 'state/tokens.json'])
      expect(describeWritten(0, [name])).not.toContain('disposable')
    expect(describeWritten(0, ['table:hits'])).toContain('disposable')
  })
})
