import { writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { acquireNodeLock, pidPath } from '../../../src/base/system/directory-lock.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it('a command does not take a node for another command before the node has written its id', async () => {
  const dir = await makeTempDir()
  const lock = await acquireNodeLock(dir)
  onTestFinished(() => lock.release())
  await writeFile(pidPath(dir), '')
  const refusal = acquireNodeLock(dir, 'command').catch((error: unknown) => error)
  await Promise.race([refusal, delay(300)])
  await writeFile(pidPath(dir), `${process.pid}\n`)
  expect(await refusal).toMatchObject({ code: 'already-running' })
})
