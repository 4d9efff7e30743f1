/** A small instance of `npm run bench aged`, whose ledger numbers cross 2^25. */

import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, it, vi } from 'vitest'
import { makeFixture } from '../../../scripts/bench/aged/fixture.ts'
import { ROWS, type RowName, tryRow } from '../../../scripts/bench/aged/rows.ts'
import { Scene } from '../../../scripts/bench/aged/scene.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 })

/** A pruned node offers half of its ledgers to a joining one, which must be enough for a catch-up in runs. */
const SIZE = { ledgers: 1200, first: 2 ** 25 - 700, attachments: 5, attachmentBytes: 3000 }

let scene: Scene

beforeAll(async () => {
  const dir = await mkdtemp(join(quickDir(), 'hp-aged-'))
  await makeFixture(dir, SIZE)
  scene = new Scene(dir, MAIN)
})

afterAll(async () => {
  await scene.stop()
  await scene.remove('.')
})

it.each(Object.keys(ROWS) as RowName[])('a node with ledger numbers in the tens of millions: %s', (name) =>
  tryRow(scene, name)
)
