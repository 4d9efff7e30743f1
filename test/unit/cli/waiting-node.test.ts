import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { joiningPath, WaitingKey } from '../../../src/config/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it.for(['status', 'id', 'run'])('`%s` shows the key of a node that waits', { timeout: 60_000 }, async (command) => {
  const dir = join(await makeTempDir(), 'node')
  const pair = createKeyPair()
  await mkdir(joiningPath(dir))
  await new WaitingKey(joiningPath(dir)).store(pair)
  const { code, stderr } = await callCli([command, dir])
  expect([code, stderr]).toEqual([1, expect.stringMatching(`it waits .* ${pair.publicKey}`)])
  expect(stderr).not.toContain('hp-p2p new')
})
