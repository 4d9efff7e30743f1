import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { backUp, restoreBackup } from '../../../../src/operator/backup/index.ts'
import { makeDir } from '../../../unit/contract/helpers.ts'
import { openNewNode } from './stopped-node.ts'

it("writes the state's files oldest first, across folders, so that new ones do not scatter", async () => {
  const root = makeDir()
  const byAge = ['z/1', 'a/2', 'z/0', 'a/1']
  const node = await openNewNode(join(root, 'node'), 1, byAge)
  await node.state.writeBack()
  for (const [time, name] of byAge.entries()) fs.utimesSync(join(node.state.snapshotDir, name), time, time)
  const { path, stateRoot } = await backUp(node, join(root, 'backup'), {})
  await Promise.all([node.state.close(), node.ledgers.close()])
  expect(fs.readFileSync(path, 'latin1').match(/(?<="state\/)\w\/\d/g)).toEqual(byAge)
  expect((await restoreBackup(path, join(root, 'restored'))).stateRoot).toBe(stateRoot)
})
