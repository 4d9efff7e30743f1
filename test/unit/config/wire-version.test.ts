import { join } from 'node:path'
import { expect, it } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { agreedKeysOf, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

async function create(options: { unl?: string[]; extra?: Record<string, unknown> } = {}): Promise<string> {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary: '/bin/sh', ...options })
  return dir
}

it('a new network begins with the newest wire version, and with strict answers', async () => {
  expect((await loadConfig(await create())).consensus).toMatchObject({ wireVersion: WIRE.newest, strictAnswers: 1 })
})

it.each([{}, { unsignedinputs: 'off' }, { strictanswers: 1 }])(
  'an hp.cfg with %j and no wireversion keeps its genesis, also at a node that joins',
  async (extra) => {
    const dir = await create({ extra: { ...extra, wireversion: undefined } })
    const { consensus } = await loadConfig(dir)
    expect(consensus.wireVersion).toBe('strictanswers' in extra ? WIRE.strictAnswers : undefined)
    const joined = await create({ unl: consensus.unl, extra: agreedKeysOf(consensus) })
    expect((await loadConfig(joined)).consensus).toEqual(consensus)
  }
)
