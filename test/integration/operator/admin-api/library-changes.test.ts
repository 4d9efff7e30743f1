// What a dry run says of the things that the contract libraries store beside the database.
import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { describeDataChange, needsBackup } from '../../../../src/base/util/data-change-words.ts'
import type { DataChange } from '../../../../src/operator/query/changes.ts'
import { readFromProcess } from '../../../../src/operator/query-process.ts'
import { Jobs } from '../../../../src/sdk/node/jobs.ts'
import { Tree } from '../../../../src/sdk/node/tree.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { writeTree } from '../../../helpers/trees.ts'

async function compare(dir: string): Promise<string[]> {
  const [old, now] = ['before', 'after'].map((side) => {
    const state = join(dir, side, 'state')
    const paths = fs.readdirSync(state, { recursive: true }).map(String)
    const files = paths.filter((path) => fs.statSync(join(state, path)).isFile())
    return new Map(files.map((path) => [path, fs.readFileSync(join(state, path), 'latin1')]))
  }) as [Map<string, string>, Map<string, string>]
  const differing = [...new Set([...old.keys(), ...now.keys()])]
    .filter((path) => old.get(path) !== now.get(path))
    .map((path) => ({ path, kind: !old.has(path) ? 'added' : now.has(path) ? 'changed' : 'deleted' }) as const)
  const changes: Exclude<DataChange, { of: 'unknown' }>[] = []
  const rows = (given: unknown[][]) => void changes.push(...given.map(([json]) => JSON.parse(json as string)))
  await readFromProcess({ seq: 0, differing }, dir, { head() {}, rows }, new AbortController().signal)
  return changes.map(
    (each) =>
      `${each.of} +${each.added} ~${each.changed} -${each.deleted}${needsBackup(each) ? ' lost' : ''}: ${describeDataChange(each)}`
  )
}

it('counts jobs, keys, uploads, migrations and other files apart', async () => {
  const upload = `hp-files/ab/${'ab'.repeat(16)}`
  const dir = writeTree(await makeTempDir(), {
    [`before/state/${upload}.json`]: '{}',
    [`before/state/${upload}.0`]: 'a',
    'before/state/kv/users.dat': 'Ann',
    'after/state/kv/users.dat': '',
    'before/state/migrations.count': '2\n',
    'after/state/migrations.count': '3\n',
    'before/state/migrations.sums': 'a\nb\n',
    'after/state/migrations.sums': 'a\nb\nb\n'
  })
  for (const side of ['before', 'after']) {
    const state = join(dir, side, 'state')
    const jobs = new Jobs(100, false, { remind() {} }, state)
    for (let id = 0; id < (side === 'before' ? 301 : 1); id++) jobs.schedule(`remind/${id}`, { at: 500 })
    jobs.save()
    if (side === 'after') new Tree(join(state, 'hp-jobs')).apply(['paused/remind\t900'], 100)
    new Tree(join(state, 'kv.tree')).apply([side === 'before' ? 'price\t1' : 'price\t1.0', 'same\t2'], 100)
  }
  expect(await compare(dir)).toEqual([
    'migrations +1 ~0 -0: runs step 3; step 3 has the text of step 2, which has run before',
    'keys +0 ~1 -0 lost: such as price',
    'jobs +0 ~0 -300 lost: such as remind/1, remind/10, remind/100',
    'job notes +1 ~0 -0: ',
    `uploads +0 ~0 -1 lost: such as ${'ab'.repeat(16)}`,
    'files +0 ~1 -0: such as kv/users.dat'
  ])
})

it('tells a repeating job that has only run from one that was postponed', async () => {
  const dir = await makeTempDir()
  const time = Math.floor(Date.now() / 1000) - 10
  const schedules = { before: [time, time, time + 3600], after: [time + 3600, time + 7200, time + 7200] }
  for (const [side, times] of Object.entries(schedules)) {
    fs.mkdirSync(join(dir, side, 'state'), { recursive: true })
    const jobs = new Jobs(100, false, { remind() {} }, join(dir, side, 'state'))
    for (const [id, at] of times.entries()) jobs.schedule(`remind/${id}`, { at, every: 3600 })
    jobs.save()
  }
  expect(await compare(dir)).toEqual([
    'jobs +0 ~2 -0 lost: such as remind/1, remind/2',
    'job runs +0 ~1 -0: such as remind/0'
  ])
})

it('takes no step for a repeat that its fingerprint tells from the old one', async () => {
  const dir = writeTree(await makeTempDir(), {
    'before/state/migrations.count': '1\n',
    'before/state/migrations.sums': 'a\n',
    'after/state/migrations.count': '2\n',
    'after/state/migrations.sums': 'a\na\n',
    'after/state/migrations.fingerprints': 'a 1\na 2\n'
  })
  expect(await compare(dir)).toEqual(['migrations +1 ~0 -0: runs step 2'])
})
