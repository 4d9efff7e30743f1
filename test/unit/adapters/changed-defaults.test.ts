/** What a deploy must tell its operator, given the adapter in force and its arguments. */
import { expect, it } from 'vitest'
import { parseArguments } from '../../../src/adapters/arguments.ts'
import { checkOption } from '../../../src/adapters/options.ts'
import { type Adapted, describeChangedDefaults } from '../../../src/cli/project/adapters/changed-defaults.ts'

const TODAY = 14
const adapted = (line: string, release = TODAY): Adapted => ({
  ...parseArguments([...line.split(' '), '--', 'app'])!,
  release
})

const INHERITED = 'http writes=/#inherited= writes=/#inherited=*.log writes=/#inherited=table:hits'
const [HOME, VERBATIM, ENTROPY, TIMES] = ['home', 'verbatim', 'entropy', 'times'].map((key) => `"${key}": false`)
const [SHUTDOWN, READER, PROXY] = ['"shutdown": true', '"keepreader": "sqlite"', '"localproxy": true']
const CHOSEN = 'http shutdown=false keepreader=true disposable= localproxy=false'
const [LINES, LINGER] = ['"lines": true', '"linger": 1000']
const [HIDDEN_CACHE, CACHE, DELETES] = ['[".cache/",', '["cache/",', 'DELETES state/a, state/db/log on']
const LOCAL = 'data=bin/db/ local=state/a local=bin/db/log local=bin/tmp/'

const CASES: [release: number, old: string, now: string, named: (string | undefined)[]][] = [
  [4, 'http', 'http', [READER, '["__pycache__/","*.log"]', PROXY, 'LMDB', '"port"', HOME, VERBATIM, ENTROPY]],
  [6, 'http', CHOSEN, ['LMDB', VERBATIM, ENTROPY]],
  [9, 'http', CHOSEN, ['LMDB', ENTROPY]],
  [11, 'http', CHOSEN, [ENTROPY]],
  [12, 'http', 'http', [READER, '["cache/",".cache/","__pycache__/","*.log"]', PROXY]],
  [12, 'http', CHOSEN, []],
  [12, 'http shutdown=true restart=true disposable=', 'http disposable= keepreader=true', [SHUTDOWN, PROXY]],
  [12, 'http shutdown=false', CHOSEN, ['LOST unless "linger"']],
  [12, INHERITED, 'http', [READER, '"disposable": ["*.log","table:hits"]', PROXY]],
  [12, 'http keeplocks=true portrule=first', CHOSEN, ['LMDB', '"port"']],
  [12, 'http home=false times=false verbatim=false', CHOSEN, [HOME, VERBATIM, TIMES]],
  [12, 'http home=false verbatim=false', `${CHOSEN} home=false verbatim=true`, []],
  [13, 'http shutdown=false', 'http hashkeys=true keepreader=true', ['"hashkeys": false']],
  [14, 'http', 'http hashkeys=true', ['"hashkeys": false']],
  [13, 'http', 'http hashkeys=false writes=/*', [SHUTDOWN]],
  [14, 'http', 'http hashkeys=false', []],
  [13, 'http', 'http hashkeys=false keepreader=true', [SHUTDOWN]],
  [13, 'http shutdown=false', 'http hashkeys=false', [READER]],
  [13, 'http', 'http hashkeys=false shutdown=true', []],
  [13, 'stdio', 'http hashkeys=true', []],
  [5, 'stdio', 'http', [HOME, TIMES]],
  [10, `stdio ${LOCAL}`, `stdio ${LOCAL}`, [DELETES, LINES, CACHE, LINGER, TIMES]],
  [11, 'stdio scratch=true stderr=true', 'stdio stderr=true', [LINES, CACHE, LINGER, '"stdout": false', TIMES]],
  [12, 'stdio', 'stdio', [LINES, CACHE, LINGER]],
  [12, `stdio ${LOCAL}`, `stdio lines=false linger=0 disposable= ${LOCAL}`, [DELETES]],
  [
    12,
    `stdio input=stdin scratch=false ${LOCAL}`,
    `stdio input=stdin ${LOCAL}`,
    [DELETES, LINES, CACHE, LINGER, TIMES]
  ],
  [12, `stdio scratch=true ${LOCAL}`, `stdio ${LOCAL}`, [LINES, HIDDEN_CACHE, LINGER]],
  [12, `stdio input=arguments ${LOCAL}`, `stdio input=arguments ${LOCAL}`, [LINES, HIDDEN_CACHE, LINGER]],
  [12, 'stdio scratch=true writes=/#keepcache=true', 'stdio', [LINES, CACHE, LINGER]]
]

it.each(CASES)('over release 0.%i with "%s", a deploy of "%s" names %j', (release, old, now, named) => {
  const changes = describeChangedDefaults(adapted(old, release), adapted(now))
  expect(changes).toEqual(named.map((words) => expect.stringContaining(words!)))
  // It stops only once, and not for a program that runs as the one in force does.
  expect(describeChangedDefaults(adapted(now), adapted(now))).toEqual([])
  expect(describeChangedDefaults(adapted(old, release), adapted(old, release))).toEqual([])

  // Each option that it shows is valid, and settles its change.
  for (const change of changes) {
    const [, key, json] = /set "(\w+)": (true|false|1000|"sqlite"|\[.*\])/.exec(change) ?? []
    if (key === undefined || json === undefined) continue
    const kept = { ...adapted(now), options: { ...adapted(now).options, [key]: JSON.parse(json) } }
    expect(checkOption(key, JSON.parse(json))).toBeNull()
    expect(describeChangedDefaults(adapted(old, release), kept)).toEqual(changes.filter((each) => each !== change))
  }
})

it('names both changes of a server with no options from release 0.14 on, and `shutdown` settles both', () => {
  const describe = (now: string, release: number) =>
    describeChangedDefaults(adapted('http hashkeys=true', 13), adapted(`http hashkeys=true${now}`, release))
  expect(describe('', 14)).toEqual([expect.stringContaining(SHUTDOWN), expect.stringContaining(READER)])
  expect([describe(' shutdown=true', 14), describe('', 13)]).toEqual([[], []])
})
