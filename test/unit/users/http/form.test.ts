import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { parseContractJson } from '../../../../src/cli/project/contract-json.ts'
import { toSettings } from '../../../../src/config/index.ts'
import { ProgramInForce, type ProgramParts } from '../../../../src/users/http/service/program-in-force.ts'
import { ReadError } from '../../../../src/users/index.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { writeTree } from '../../../helpers/trees.ts'

const LIBRARY = 'malformed frame'

/** A program of one file, whose reads have these results, one after another. */
const programWith = (text: string, ...results: (string | ReadError)[]) => createProgram([], text, results)

async function createProgram(settings: string[], text: string, results: (string | ReadError)[]) {
  const dir = await makeTempDir()
  writeTree(join(dir, 'bin'), { program: text })
  const readWithSeq = async () => {
    const result = results.shift() ?? new Error('one read too many')
    if (typeof result !== 'string') throw result
    return { outputs: [Buffer.from(result)] }
  }
  const parts = { config: { dir, contract: { settings } }, chain: { agreed: {} }, reads: { readWithSeq } }
  const program = new ProgramInForce(parts as unknown as ProgramParts)
  program.use = (work) => work(join(dir, 'bin'), {} as never)
  return program
}

describe('the form of an unsigned request', () => {
  it.each([true, false])('follows "frames": %s of contract.json, without a read or a search', async (frames) => {
    const settings = toSettings(parseContractJson(JSON.stringify({ binary: 'cat', frames }), 'contract.json'))
    const program = await createProgram(settings, frames ? '' : LIBRARY, [])
    expect(await program.readsFrames()).toBe(frames)
  })

  it("follows the program's answer to one read, whatever its files hold", async () => {
    const packed = await programWith('', '\x1e- error unknown command\n')
    expect([await packed.readsFrames(), await packed.readsFrames()]).toEqual([true, true])
    for (const output of ['', 'raw', '\n']) expect(await (await programWith(LIBRARY, output)).readsFrames()).toBe(false)
  })

  it('follows the files only where no read can tell', async () => {
    expect(await (await programWith(LIBRARY, new ReadError('off', ''))).readsFrames()).toBe(true)
    expect(await (await programWith('', new ReadError('failed', ''))).readsFrames()).toBe(false)
  })

  it('does not blame the program while the node checks its state', async () => {
    const parts = { config: { dir: '.' }, chain: { agreed: {} }, engine: { status: { agreedState: null } } }
    const refusal = {
      status: 503,
      message: expect.stringMatching(/^this node is still checking or fetching its state/)
    }
    await expect(new ProgramInForce(parts as unknown as ProgramParts).readsFrames()).rejects.toMatchObject(refusal)
  })

  it('is not guessed while reads are busy', async () => {
    const program = await programWith(LIBRARY, new ReadError('busy', ''), 'raw')
    await expect(program.readsFrames()).rejects.toMatchObject({ status: 503 })
    expect(await program.readsFrames()).toBe(false)
  })
})
