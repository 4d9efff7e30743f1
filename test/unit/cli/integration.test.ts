import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { WEBHOOKS_META } from '../../../src/base/model/webhook.ts'
import { contractPaths, createContractDir } from '../../../src/config/index.ts'
import type { IssuedIntegration } from '../../../src/operator/admin-api/integrations.ts'
import { writeStored } from '../../../src/storage/ledger/stored-json.ts'
import { IntegrationStore } from '../../../src/users/integrations/store.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { openNewNode } from '../../integration/operator/backup/stopped-node.ts'

const WEBHOOK = ['--webhook', 'https://erp.example/SECRET?SECRET', '--topic', 'orders/*']

async function makeNode() {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary: '/bin/true' })
  const run = (verb: string, ...words: string[]) => callCli(['integration', verb, dir, ...words])
  const issue = (verb: string, ...words: string[]) => callJson<IssuedIntegration>(['integration', verb, dir, ...words])
  return { dir, file: contractPaths(dir).integrations, run, issue }
}

it('a stopped node keeps an integration without its token, and lists it without its secrets', async () => {
  const { dir, file, run, issue } = await makeNode()
  writeFileSync(`${dir}.txt`, '\uFEFFX-Api-Key: SECRET\r\n\r\nAccept: text/csv\r\n')
  const added = await issue('add', 'erp', ...WEBHOOK, '--header', `@${dir}.txt`, '--method', 'put', '--reply')
  expect(added).toMatchObject({ token: expect.stringMatching(/^hpt_/), secret: expect.stringMatching(/^whsec_/) })
  expect([readFileSync(file, 'utf8').includes(added.token), statSync(file).mode & 0o777]).toEqual([false, 0o600])
  for (const { stdout } of [await run('ls'), await run('ls', '--json')]) {
    expect(stdout).toContain(added.publicKey)
    expect(stdout).not.toMatch(/SECRET|whsec_|hpt_|seed|Hash/)
  }

  const renewed = await issue('renew', 'erp', '--topic', 'a,b', '--drop-waiting')
  const store = await IntegrationStore.open(dir)
  expect([store.findByToken(added.token), renewed.secret === added.secret]).toEqual([undefined, false])
  const headers = { 'x-api-key': 'SECRET', accept: 'text/csv' }
  expect(store.findByToken(renewed.token)).toMatchObject({
    publicKey: added.publicKey,
    webhook: { url: WEBHOOK[1], topics: ['a', 'b'], method: 'PUT', reply: true, headers, secret: renewed.secret }
  })
  expect([(await run('remove', 'erp')).code, (await run('remove', 'erp')).code]).toEqual([0, 1])
})

it('remove revokes the token, and keeps the key where import finds it', async () => {
  const { dir, run, issue } = await makeNode()
  const { token, publicKey } = await issue('add', 'erp', ...WEBHOOK)
  const { keptIn } = await callJson<{ keptIn: string }>(['integration', 'remove', dir, 'erp'])
  expect([dirname(keptIn), statSync(keptIn).mode & 0o777]).toEqual([contractPaths(dir).cfg, 0o600])
  expect(readFileSync(keptIn, 'utf8')).not.toMatch(/SECRET|whsec_/)
  expect(await run('import', keptIn)).toMatchObject({ code: 0 })
  expect((await IntegrationStore.open(dir)).findByToken(token)).toBeUndefined()
  expect(await issue('renew', 'erp')).toMatchObject({ publicKey })
})

it("renew takes a webhook's headers to no other host", async () => {
  const { dir, run, issue } = await makeNode()
  await issue('add', 'erp', ...WEBHOOK, '--header', 'X-Api-Key: SECRET')
  const { token, webhook } = await issue('renew', 'erp', '--webhook', 'https://erp.example/other')
  expect(webhook?.headers).toEqual(['x-api-key'])
  for (const url of ['https://other.example/', 'http://erp.example/'])
    expect(await run('renew', 'erp', '--webhook', url)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('x-api-key')
    })
  expect((await IntegrationStore.open(dir)).findByToken(token)).toBeDefined()
  const moved = await issue('renew', 'erp', '--webhook', 'https://other.example/', '--header', '')
  expect(moved.webhook).toMatchObject({ origin: 'https://other.example', headers: [] })
})

it('renew loses no header unnoticed', async () => {
  const { dir, run, issue } = await makeNode()
  const stored = async () => (await IntegrationStore.open(dir)).get('erp').webhook?.headers
  await issue('add', 'erp', ...WEBHOOK, '--header', 'X-Api-Key: SECRET', '--header', 'Accept: text/csv')
  const { stdout } = await run('renew', 'erp', '--header', 'ACCEPT: text/xml')
  expect(await stored()).toEqual({ 'x-api-key': 'SECRET', accept: 'text/xml' })
  for (const text of [stdout, (await run('ls')).stdout]) expect(text).toContain('headers: x-api-key, accept')
  for (const words of [
    ['--header', 'X-Api-Key: '],
    ['--header', 'Accept: a', '--webhook', 'https://other.example/']
  ])
    expect(await run('renew', 'erp', ...words)).toMatchObject({ code: 1, stderr: expect.stringContaining('x-api-key') })
  const { stderr } = await run('renew', 'erp', '--header', '', '--header', 'Accept: a')
  expect([await stored(), stderr]).toEqual([{ accept: 'a' }, expect.stringContaining('no longer sends x-api-key\n')])
  expect((await run('add', 'erp')).stderr).toContain(`hp-p2p integration renew ${dir} erp`)
})

it.each([
  [['a', ...WEBHOOK, '--webhook', 'https://other.example/SECRET'], '--webhook takes one value'],
  [['a b'], 'name has up to 64'],
  [['a', '--reply'], 'need --webhook'],
  [['a', '--webhook', 'https://erp.example/SECRET'], 'needs --topic'],
  [['a', '--webhook', 'erp.example/SECRET', '--topic', 'a'], 'begins with https://'],
  [['a', '--webhook', 'https://me:SECRET@erp.example', '--topic', 'a'], 'no user or password'],
  [['a', ...WEBHOOK, '--method', 'TRACE'], 'must be one of'],
  [['a', ...WEBHOOK, '--header', 'SECRET'], '"Name: value"'],
  [['a', ...WEBHOOK, '--header', 'X-Key: SECRET\r\nHost: a'], 'printable ASCII'],
  [['a', ...WEBHOOK, '--header', 'Webhook-Id: SECRET'], 'sets the header webhook-id itself']
])('add refuses %j without quoting a secret', async (words, reason) => {
  const { dir, run } = await makeNode()
  const { stderr } = await run('add', ...words)
  expect([stderr.includes(reason), stderr.includes('SECRET')], stderr).toEqual([true, false])
  expect((await IntegrationStore.open(dir)).list()).toEqual([])
})

it('the store takes concurrent changes, opens with many, and refuses a damaged file without quoting it', async () => {
  const { dir, file, run } = await makeNode()
  const store = await IntegrationStore.open(dir)
  const webhook = { url: WEBHOOK[1], topics: Array.from({ length: 32 }, (_, index) => `t${index}`) }
  await Promise.all(Array.from({ length: 20 }, (_, index) => store.add(`a${index}`, webhook, 5)))
  expect((await IntegrationStore.open(dir)).list()).toEqual(store.list())
  const whole = readFileSync(file, 'utf8')
  for (const text of ['', whole.replace('"url": "', '"url": '), whole.replace(/"seed": "../, '"seed": "')]) {
    writeFileSync(file, text)
    const { code, stderr } = await run('add', 'other')
    expect([code, readFileSync(file, 'utf8')]).toEqual([1, text])
    expect(stderr).toMatch(/^(?!.*SECRET).*integrations.json cannot be read/)
  }
})

it('stopped nodes edit and share an integration', async () => {
  const [first, second] = [await makeNode(), await makeNode()]
  const { token } = await first.issue('add', 'erp', ...WEBHOOK, '--api', '--reply')
  const edited = await first.issue('edit', 'erp', '--new-secret')
  expect(edited.webhook).toMatchObject({ api: true, reply: true, overlapsUntilMs: expect.any(Number) })
  expect((await first.issue('edit', 'erp', '--no-api')).webhook).not.toHaveProperty('api')
  expect((await first.run('edit', 'erp', '--no-webhook')).stderr).toContain('--drop-waiting')
  expect((await first.run('edit', 'erp')).stderr).toContain('specify what to change')
  const { publicKey } = await callJson<{ publicKey: string }>(['id', second.dir])
  const { stdout } = await first.run('export', 'erp', '--to', publicKey)
  writeFileSync(`${first.dir}.json`, `\uFEFF${stdout}\r\n`)
  expect(JSON.stringify(await second.issue('import', `${first.dir}.json`))).not.toMatch(/SECRET|whsec_|seed/)
  expect((await IntegrationStore.open(second.dir)).findByToken(token)?.webhook?.secret).toBe(edited.secret)
  for (const verb of ['renew', 'remove']) expect((await first.run(verb, 'erp')).stderr).toContain('the other node')
})

it.each([
  ['700', 700],
  // An earlier webhook of the integration has left this one.
  ['1', 3],
  // This chain has no such ledger, as after a restore.
  ['700-5000', 0]
])("a stopped node's export continues a webhook at the cursor %s after ledger %i", async (cursor, afterSeq) => {
  const { dir, state, ledgers } = await openNewNode(join(await makeTempDir(), 'node'), 1)
  const { integration } = await (await IntegrationStore.open(dir)).add('erp', { url: WEBHOOK[1], topics: ['a'] }, 3)
  await writeStored(ledgers, WEBHOOKS_META, { [integration.publicKey]: { cursor } })
  await Promise.all([state.close(), ledgers.close()])
  const { stdout } = await callCli(['integration', 'export', dir, 'erp', '--to', 'b'.repeat(64)])
  expect(JSON.parse(stdout).integrations).toMatchObject([{ webhook: { afterSeq } }])
})

it("edit says that the URL's path has changed, without showing it", async () => {
  const { run, issue } = await makeNode()
  await issue('add', 'erp', ...WEBHOOK)
  const edit = () => run('edit', 'erp', '--webhook', 'https://erp.example/v2/SECRET')
  const { stdout, stderr } = await edit()
  expect(stderr).toContain('path or query has changed')
  expect(stdout + stderr).not.toContain('SECRET')
  expect((await edit()).stderr).not.toContain('has changed')
})
