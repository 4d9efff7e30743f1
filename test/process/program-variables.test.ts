/** The key `env` of contract.json. */
import { describe, expect, it } from 'vitest'
import { prepareProgram } from '../../src/cli/project/prepare.ts'
import { manifestHash } from '../../src/governance/programs/manifest.ts'
import { brief, openAdapted } from '../helpers/adapted.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { type Tree, writeTree } from '../helpers/trees.ts'

const TEXT = 'a=b $HOME "ü"\nbin/x'
const SHELL = { binary: '/bin/sh', binargs: ['bin/app.sh'] }

async function prepare(json: object, files: Tree = {}) {
  const tree = { 'contract.json': JSON.stringify({ ...SHELL, ...json }), 'bin/app.sh': ':', ...files }
  return await prepareProgram(writeTree(await makeTempDir(), tree), { workDir: await makeTempDir() })
}

describe('the variables of a program', () => {
  it('reach a plain contract, and do not replace those of the node', async () => {
    const files = { 'bin/app.sh': 'printf %s "$TEXT,$TZ,$HP_TRIAL" >state/seen' }
    // No command makes these settings, but a manifest may come from anybody.
    const binsettings = ['env=HP_TRIAL=1', `env=TEXT=${TEXT}`, 'env=TZ=CET']
    const { send, fileOf } = await openAdapted(SHELL, files, { binsettings })
    await send([])
    expect(Buffer.from(fileOf('seen'), 'latin1').toString()).toBe(`${TEXT},UTC,`)
  })

  it('reach a command, and not its adapter', async () => {
    const json = { ...SHELL, adapter: 'stdio', env: { TEXT, NODE_OPTIONS: '--unknown' } }
    const { send } = await openAdapted(json, { 'bin/app.sh': 'printf %s "$TEXT,$NODE_OPTIONS,$HP_ENV"' })
    expect((await send(['a'])).answers).toEqual([`${TEXT},--unknown,`])
  })

  it('reach a server in ledgers and in reads', async () => {
    const app = "require('http').createServer((_, response) => response.end(process.env.TEXT)).listen(process.env.PORT)"
    const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.cjs'], env: { TEXT } }
    const { send, read } = await openAdapted(json, { 'bin/app.cjs': app })
    expect([...(await send(['GET /'])).answers, await read('GET /')].map(brief)).toEqual([`200 ${TEXT}`, `200 ${TEXT}`])
  })

  it('count for the hash, in any order', async () => {
    const hashOf = async (env: object) => manifestHash((await prepare({ env })).manifest)
    expect(await hashOf({ A: '', B: '2' })).toBe(await hashOf({ B: '2', A: '' }))
    expect(await hashOf({ A: '1' })).not.toBe(await hashOf({ A: '2' }))
  })

  it.each([
    [{ env: ['A=1'] }, 'must be an object'],
    [{ env: { A: 1 } }, 'put it in quotes'],
    [{ env: { 'A-B': '' } }, 'only names such as'],
    [{ env: { A: '\0' } }, 'without NUL'],
    [{ env: { A: 'a'.repeat(70_000) } }, 'into a file'],
    [{ env: { PATH: '', HP_USER: '', PORT: '' } }, 'has PATH, HP_USER, which'],
    [{ env: { PORT: '' }, adapter: 'http' }, 'has PORT, which']
  ])('are refused with a reason (%#)', async (json, reason) => {
    await expect(prepare(json)).rejects.toThrow(reason)
  })

  it('are advised for .env, which "include" refuses', async () => {
    const { notes } = await prepare({}, { 'bin/.env': '', 'bin/.editorconfig': '' })
    expect(notes.join()).toMatch(/needs bin\/\.editorconfig, name it in "include".*\.env into "env"/)
  })
})
