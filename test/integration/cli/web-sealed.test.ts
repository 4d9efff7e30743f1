// The web template's src/sealed.ts, behind calls that check only who is an editor.
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { seal, share } from '../../../src/client/seal.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const CONTRACT = `import { serve } from 'hp-p2p/contract'
import * as v from 'valibot'
import { call, dispatch } from './calls.ts'
import { addMember, memberCalls } from './members.ts'
import { Share, sealedFile } from './sealed.ts'
const fileOf = (ledger) => sealedFile(ledger, 'order/1', ['North', 'South'])
serve(dispatch({
  removeMember: memberCalls.removeMember,
  enrol: call(v.string(), (firm, ledger, { user }) => addMember(ledger, firm, firm, 'admin', user)),
  readers: call(v.undefined(), (_, ledger, { user }) => fileOf(ledger).readers(user)),
  attach: call(v.undefined(), (_, ledger, request) => (fileOf(ledger).attach(request), request.file.id)),
  share: call(Share, (input, ledger, { user }) => fileOf(ledger).share(user, input)),
  describe: call(v.undefined(), (_, ledger) => fileOf(ledger).describe()),
  has: call(v.string(), (id, { files }) => Boolean(files.get(id)))
}), { mayUpload: () => 'sealed' })`

async function start() {
  const dir = await makeTempDir()
  cpSync(join(PACKAGE_DIR, 'templates/web/src'), dir, { recursive: true })
  writeFileSync(join(dir, 'contract.ts'), CONTRACT)
  const outfile = join(dir, 'contract.mjs')
  buildSync({
    entryPoints: [join(dir, 'contract.ts')],
    outfile,
    bundle: true,
    define: { 'globalThis.BUILT': JSON.stringify({ version: '', adminLinks: { North: {}, South: {}, East: {} } }) },
    format: 'esm',
    platform: 'node',
    alias: { 'hp-p2p/contract': join(PACKAGE_DIR, 'dist/sdk/contract.js') },
    nodePaths: [join(PACKAGE_DIR, 'node_modules')]
  })
  const network = await startNetwork(outfile)
  const [nora, sam, eve] = [network.user('nora'), network.user('sam'), network.user('eve')]
  await nora.request('enrol "North"')
  await eve.request('enrol "East"')
  const sealAs = async (user: typeof nora) =>
    seal(new Blob(['terms']), (await user.request<{ keys: string[] }>('readers')).keys, { subject: 'order/1' })
  return { nora, sam, eve, sealAs }
}

it('only a reader shares a file, and only with people who may read it', async () => {
  const { nora, sam, eve, sealAs } = await start()
  const file = await sealAs(nora)
  // Sam joins during the upload.
  await sam.request('enrol "South"')
  await nora.upload(file, 'attach')
  expect(await sam.read('describe')).toMatchObject({ waiting: [{ key: sam.key }], withoutReader: ['South'] })
  const input = { version: 1, keys: [sam.key], share: await share(file, nora.keyPair, sam.key, { subject: 'order/1' }) }
  const shareAs = (user: typeof nora, change = {}) => user.request(`share ${JSON.stringify({ ...input, ...change })}`)
  await expect(shareAs(sam)).rejects.toThrow('Only somebody who can open')
  await expect(shareAs(nora, { keys: [eve.key] })).rejects.toThrow('readers have changed')
  await expect(shareAs(nora, { version: 0 })).rejects.toThrow('file has changed')
  await expect(shareAs(nora, { share: 'x'.repeat(1000) })).rejects.toThrow('not a share')
  await shareAs(nora)
  expect(await sam.read('describe')).toEqual({
    version: 1,
    shares: [input.share],
    waiting: [],
    hasReader: true,
    withoutReader: []
  })
})

it('an upload replaces only the file that was there when it began', async () => {
  const { nora, sam, sealAs } = await start()
  await sam.request('enrol "North"')
  const [first, second] = [await sealAs(nora), await sealAs(sam)]
  const has = `has "${await nora.upload(first, 'attach')}"`
  await expect(sam.upload(second, 'attach')).rejects.toThrow('file has changed')
  await expect(nora.upload(first, 'attach')).rejects.toThrow('Ask for the readers')
  expect(await nora.read(has)).toBe(true)
  await sam.upload(await sealAs(sam), 'attach')
  await expect(nora.read(has)).rejects.toThrow()
})

it('refuses a file that is sealed for a member who was removed during the upload', async () => {
  const { nora, sam, sealAs } = await start()
  const { id } = await sam.request<{ id: string }>('enrol "North"')
  const file = await sealAs(nora)
  await nora.request(`removeMember "${id}"`)
  await expect(nora.upload(file, 'attach')).rejects.toThrow('readers have changed')
  await nora.upload(await sealAs(nora), 'attach')
})
