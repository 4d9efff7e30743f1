/** What a deploy must tell its operator, given the adapter in force and its arguments. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parseArguments } from '../../../src/adapters/arguments.ts'
import { ADAPTER_FILE, checkOption } from '../../../src/adapters/options.ts'
import { findGeneration, type Generation } from '../../../src/adapters/release.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { type Adapted, describeChangedDefaults } from '../../../src/cli/project/adapters/changed-defaults.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const adapted = (line: string, generation: Generation = 'staying'): Adapted => ({
  ...parseArguments([...line.split(' '), '--', 'app'])!,
  generation
})

const [HOME, VERBATIM, TIMES, KEYS] = ['home', 'verbatim', 'times', 'hashkeys'].map((key) => `"${key}": false`)
const [OLD, SHUTDOWN, READER] = ['older than release 0.13', '"shutdown": true', '"keepreader": true']
const LOCAL = 'data=bin/db/ local=state/a local=bin/db/log local=bin/tmp/'

const CASES: [generation: Generation, old: string, now: string, named: (string | undefined)[]][] = [
  ['old', 'http', 'http', [OLD, READER]],
  ['old', 'http shutdown=true restart=true', 'http keepreader=true', [OLD, SHUTDOWN]],
  ['old', 'http shutdown=false', 'http shutdown=false keepreader=true', [OLD, 'LOST']],
  ['old', `stdio ${LOCAL}`, `stdio ${LOCAL}`, [OLD, 'DELETES state/a, state/db/log on']],
  ['old', 'stdio', 'http', [OLD]],
  ['stopping', 'http hashkeys=true', 'http hashkeys=true', [SHUTDOWN, READER]],
  ['stopping', 'http home=false times=false verbatim=false', 'http shutdown=true', [HOME, VERBATIM, TIMES]],
  ['stopping', 'http home=false verbatim=false', 'http shutdown=true home=false verbatim=true', []],
  ['stopping', 'http shutdown=false', 'http hashkeys=true keepreader=true', [KEYS]],
  ['stopping', 'http', 'http hashkeys=false writes=/*', [SHUTDOWN]],
  ['stopping', 'http', 'http hashkeys=false keepreader=true', [SHUTDOWN]],
  ['stopping', 'http shutdown=false', 'http hashkeys=false', [READER]],
  ['stopping', 'stdio', 'http hashkeys=true', []],
  ['stopping', `stdio ${LOCAL}`, `stdio ${LOCAL}`, []],
  ['staying', 'http', 'http hashkeys=true', [KEYS]],
  ['staying', 'http', 'http hashkeys=false', []]
]

it.each(CASES)('over an adapter that is %s with "%s", a deploy of "%s" names %j', (generation, old, now, named) => {
  const changes = describeChangedDefaults(adapted(old, generation), adapted(now))
  expect(changes).toEqual(named.map((words) => expect.stringContaining(words!)))
  // It stops only once, and not for a program that runs as the one in force does.
  expect(describeChangedDefaults(adapted(now), adapted(now))).toEqual([])
  expect(describeChangedDefaults(adapted(old, generation), adapted(old, generation))).toEqual([])

  // Each option that it shows is valid, and settles its change.
  for (const change of changes) {
    const [, key, json] = /set "(\w+)": (true|false)/.exec(change) ?? []
    if (key === undefined || json === undefined) continue
    const kept = { ...adapted(now), options: { ...adapted(now).options, [key]: JSON.parse(json) } }
    expect(checkOption(key, JSON.parse(json))).toBeNull()
    expect(describeChangedDefaults(adapted(old, generation), kept)).not.toContain(change)
  }
})

it("tells today's adapter from that of the last release, although both may name the same version", async () => {
  const built = readFileSync(`${PACKAGE_DIR}/dist/program/hp-adapter.mjs`, 'utf8')
  const named = (version: string) => `//! hp-p2p adapter, version ${version}\n`
  const find = async (text: string) => findGeneration(writeTree(await makeTempDir(), { [ADAPTER_FILE]: text }))
  const texts = [built, built + named('0.13.0'), built + named('1.0.0'), named('0.13.0'), named('0.12.1'), '']
  expect(await Promise.all(texts.map(find))).toEqual(['staying', 'staying', 'staying', 'stopping', 'old', 'old'])
})
