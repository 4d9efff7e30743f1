import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { parseRequest, parseResponse } from '../../../src/adapters/http/message.ts'
import type { AdapterOptions } from '../../../src/adapters/options.ts'
import { describeWritten } from '../../../src/cli/debug/check/adapters/disposable.ts'
import { isPublic, listGuesses } from '../../../src/cli/debug/check/adapters/guesses.ts'
import { type Need, needOf, proposeLocal, settingsFor } from '../../../src/cli/debug/check/adapters/needs.ts'
import { type Profiled, proposePlaces } from '../../../src/cli/debug/check/adapters/profile.ts'
import { patternOf } from '../../../src/cli/debug/check/adapters/server-reads.ts'
import { varyRequest } from '../../../src/cli/debug/check/adapters/vary-request.ts'
import { HiddenFields } from '../../../src/cli/debug/check/adapters/visitor/hidden-fields.ts'
import { Visitor } from '../../../src/cli/debug/check/adapters/visitor/visitor.ts'

const valuesOf = (needs: Need[]) => Object.fromEntries(needs.map(({ key, value }) => [key, value]))

describe('the requests of check', () => {
  const requestOf = (text: string | Uint8Array) => parseRequest(Buffer.from(text))

  it('have the Origin of their host if they are forms without one', () => {
    const originsOf = (text: string) =>
      new Visitor().addTo(requestOf(text)).headers.flatMap(([name, value]) => (name === 'origin' ? value : []))
    const form = 'POST /\ncontent-type: multipart/form-data; boundary=a\n'
    const texts = ['POST / a=b', `${form}host: a:1\nx-forwarded-proto: https`, `${form}origin: null`, 'GET /']
    expect(texts.map(originsOf)).toEqual([['http://localhost'], ['https://a:1'], ['null'], []])
  })

  it.each([
    ['POST /notes/a?b=/c', ['/notes/a*?b=/c ']],
    [
      'POST /n {"to": "a@b.c", "n": 1, "t":"x"}',
      ['/n {"to": "a*@b.c", "n": 1, "t":"x"}', '/n {"to": "a@b.c", "n": 1, "t":"x*"}']
    ],
    ['PUT /a.txt n=1&t=x', ['/a.txt n=1&t=x*', '/a*.txt n=1&t=x']]
  ])('vary one word of %s at a time', (text, expected) => {
    const varied = expected.map((_, number) => requestOf(varyRequest(requestOf(text), number)))
    expect(varied.map(({ target, body }) => `${target} ${body}`.replace(/[\da-f]{16}\b/, '*'))).toEqual(expected)
  })
})

describe('the settings that check proposes', () => {
  it("keep LMDB's lock file local if it makes trouble, and never its data", () => {
    const paths = ['state/db/lock.mdb', 'state/db/data.mdb']
    expect(valuesOf(proposeLocal(paths, {})).local).toEqual(['state/db/lock.mdb'])
    expect(describeWritten(0, ['state/db/lock.mdb'])).toContain('"local"')
  })

  it('keep logs and caches local, but never sessions, databases or what only sounds like a log', () => {
    const kept = ['bin/audit-log.json', 'bin/blog/', 'bin/logs/', 'bin/tmp/']
    const beside = [...kept, 'bin/logs/all.db', 'bin/tmp/sessions/', 'bin/app.pid', 'bin/var/cache/views/']
    expect(valuesOf(proposePlaces(beside, {}, true))).toEqual({
      data: kept,
      local: ['bin/app.pid', 'bin/var/cache/']
    })
    expect(valuesOf(proposePlaces(['bin/app.log'], {}, false))).toEqual({ data: ['bin/app.log'] })
    expect(proposeLocal(['state/app.log'], { data: ['bin/app.log'] })).toEqual([])
  })

  it("keep LevelDB's data, and give up a search index if it differs between nodes", () => {
    const paths = ['state/db/000003.log', 'state/db/LOG', 'state/indexers/a/root.bolt', 'state/index/all.db']
    expect(valuesOf(proposeLocal(paths, {})).local).toEqual(['state/db/LOG', 'state/indexers/'])
  })

  it('take a folder for data whole if the program writes to several places in it', () => {
    const dataOf = (...beside: string[]) => valuesOf(proposePlaces(beside, {}, true)).data
    expect(dataOf('bin/data/pages/', 'bin/data/meta/')).toEqual(['bin/data/'])
    expect(dataOf('bin/data/db', 'bin/data/db-wal')).toEqual(['bin/data/db'])
  })

  it('keep the options that the project has', () => {
    const needs = [needOf('linger', 1, ''), needOf('data', ['bin/a'], ''), needOf('linger', 2, '')]
    const settings = settingsFor(needs, { adapteroptions: { port: 80 }, sandboxpaths: ['/opt'] })
    expect(settings).toEqual({ data: ['bin/a'], adapteroptions: { port: 80, linger: 2 } })
  })

  it('name all requests like a GET that writes', () => {
    expect(patternOf('/v1/confirm/a7f3?next=/', ['/'])).toBe('/v1/confirm/*')
    expect(patternOf('/index.php?do=logout&lang=en&t=7', ['/index.php?lang=en'])).toBe('/index.php?do=logout')
  })

  const guess = (before: Partial<Profiled>, options: Partial<AdapterOptions> = {}) =>
    listGuesses({
      command: { name: 'http', options, words: ['bin/app'] },
      settings: {},
      emptyFolders: [],
      before: {
        survey: null,
        answers: [],
        statuses: [500],
        refused: 1,
        failed: 1,
        isMisdirected: false,
        printed: '',
        hasWritten: false,
        said: '',
        ...before
      }
    }).map(({ needs }) => valuesOf(needs))

  it('follow the symptom of a failure', () => {
    expect(guess({ said: 'the server did not listen within 15 s' })).toEqual([{ timeout: 19 }, { timeout: 60 }])
    const crashing = `the server did not listen within 15 s${'\nBooting worker\nError: no repository'.repeat(3)}`
    expect(guess({ said: crashing })).toEqual([])
    expect(guess({ said: 'EMFILE' })).toEqual([{ contractfiles: expect.any(Number) }])
    expect(guess({ said: 'EMFILE', refused: 0, failed: 0 })).toEqual([])
  })

  it('include hidden folders for a program in trouble, and a hidden file only if it is named', () => {
    const hidden = ['bin/.build/', 'bin/.htpasswd', 'bin/.idea/', 'bin/.next/', 'bin/.sequelizerc']
    const triedFor = (said: string, failed = 1) => {
      const before = {
        survey: null,
        answers: [],
        statuses: [],
        refused: failed,
        failed,
        isMisdirected: false,
        printed: '',
        hasWritten: false,
        said
      }
      const command = { name: 'http' as const, options: {}, words: ['bin/app'] }
      return listGuesses({ command, settings: {}, emptyFolders: [], hidden, before }).flatMap(
        ({ needs }) => needs[0]?.value as string[]
      )
    }
    expect(triedFor("no build in '.next'")).toEqual(['bin/.next/', 'bin/.build/'])
    expect(triedFor('cannot open /a/bin/.sequelizerc')).toEqual(['bin/.sequelizerc', 'bin/.build/', 'bin/.next/'])
    expect(triedFor('', 0)).toEqual([])
  })

  it('have linked packages copied only for a sign that they miss something', () => {
    const survey = { beside: [], sharesPackages: true }
    expect(guess({ survey })).toEqual([{ copypackages: true }])
    expect(guess({ survey, failed: 0 })).toEqual([])
    expect(guess({ survey: { beside: [] } })).toEqual([])
  })

  it('keep the empty folders if they change a status, even of a program that shows its error as a page', () => {
    const before = {
      survey: null,
      answers: [],
      statuses: [200, 200],
      refused: 0,
      failed: 0,
      isMisdirected: false,
      printed: '',
      hasWritten: false,
      said: ''
    }
    const command = { name: 'http' as const, options: {}, words: ['bin/app'] }
    const [found] = listGuesses({ command, settings: {}, emptyFolders: ['bin/pages/'], before })
    expect(valuesOf(found?.needs ?? [])).toEqual({ data: ['bin/pages/'] })
    const afters = [{}, { statuses: [200, 302], said: 'Warning' }, { statuses: [200, 500], refused: 1, failed: 1 }]
    expect(afters.map((after) => found?.helps({ ...before, ...after }))).toEqual([false, true, false])
  })

  it('change the port only for a sign that it is wrong, which an error of the application is not', () => {
    const survey = { beside: [], ports: [2000, 3000], usedPort: 2000 }
    expect(guess({ survey })).toEqual([])
    expect(guess({ survey, isMisdirected: true })).toEqual([{ port: 3000 }])
    expect(guess({ survey: { ...survey, likelyPorts: [3000] } })).toEqual([{ port: 3000 }])
    expect(guess({ survey: { ...survey, likelyPorts: [2000] }, isMisdirected: true })).toEqual([])
  })

  it('expose no private file, whatever the program prints', () => {
    const said = 'cannot open /etc/shadow, /root/.ssh, /proc/self, /etc/../home or /etc/absent-file'
    expect(guess({ said })).toEqual([])
  })

  it('expose no folder with a private file in it, and no link into a private folder', () => {
    // Unlike TMPDIR, /tmp is open to all accounts.
    const dir = mkdtempSync('/tmp/hp-public-')
    onTestFinished(() => rmSync(dir, { recursive: true }))
    mkdirSync(`${dir}/app/keys`, { recursive: true })
    writeFileSync(`${dir}/app/keys/key`, '')
    symlinkSync('app/keys/key', `${dir}/link`)
    const setModes = (modes: Record<string, number>) => {
      for (const [path, mode] of Object.entries(modes)) chmodSync(`${dir}/${path}`, mode)
      return [isPublic(`${dir}/app`), isPublic(`${dir}/link`)]
    }
    expect(setModes({ '': 0o755, app: 0o755, 'app/keys': 0o755, 'app/keys/key': 0o644 })).toEqual([true, true])
    expect(setModes({ 'app/keys/key': 0o600 })).toEqual([false, false])
    expect(setModes({ 'app/keys/key': 0o644, 'app/keys': 0o700 })).toEqual([false, false])
  })
})

it('a check posts the hidden fields of the form for that path, unless the input has them', () => {
  const fields = new HiddenFields()
  const own = '<FORM method=POST><input type=hidden name=token value="a+&#x2F;&amp;"><input name=user value=x></form>'
  const other = `<form action='/out' method="post"><input name="token" value="b" type="hidden"/></form>`
  fields.take('/in?next=1', parseResponse(Buffer.from(`HTTP 200\ncontent-type: text/html\n\n${own}${other}`)))
  const bodyOf = (input: string) => fields.addTo(parseRequest(Buffer.from(input))).body.toString()
  const inputs = ['POST /in a=1', 'POST /out a=1', 'POST /in token=own', 'POST /in {}', 'POST /else a=1']
  expect(inputs.map(bodyOf)).toEqual(['a=1&token=a%2B%2F%26', 'a=1&token=b', 'token=own', '{}', 'a=1'])
  fields.take('/else?page=login', parseResponse(Buffer.from(`HTTP 200\ncontent-type: text/html\n\n${other}`)))
  expect(bodyOf('POST /else?page=login a=1')).toBe('a=1&token=b')
})
