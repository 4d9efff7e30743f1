import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HotPocketClient, type KeyPair, loadOrCreateKeyFile, toRecoveryPhrase } from '../../../src/client/node.ts'
import { seal, unseal } from '../../../src/client/seal.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { needsLanguage } from '../../helpers/projects.ts'

/** It stores, prints and emits all that it gets, and gives it to anybody. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve((request, ledger) => {
  if (request.file) return request.file.id
  const { get, file, set, value, to } = request.json()
  if (get) return ledger.state.get(get)
  if (file) return ledger.files.get(file)
  console.error(value)
  ledger.state.set(set, value)
  if (to) ledger.emitTo(to, set, value)
  else ledger.emit(set, value)
  return value
}, { mayUpload: () => true })`

const config = { reads: 'on', readtimeout: 60_000, binsettings: ['resident=true'] }
const cluster = await Cluster.create({ contract: 'switch.sh', nodes: 1, observers: 1, config })
for (const { dir } of cluster.nodes) {
  await writeFile(join(dir, 'bin/contract.mjs'), CONTRACT)
  await copyFile(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'bin/hp-contract.mjs'))
  await writeFile(join(dir, 'bin/command'), 'exec node bin/contract.mjs\n')
}
await cluster.startAll()
const keys = await makeTempDir()
const adaKeys = await loadOrCreateKeyFile(join(keys, 'ada'))
const bobKeys = await loadOrCreateKeyFile(join(keys, 'bob'))

async function connect(index: number, keyPair?: KeyPair): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(cluster.node(index).userUrl, { keyPair })
  onTestFinished(() => client.close())
  return client
}

/** Random text survives the compression of the ledgers' database. */
const randomText = (): string => randomBytes(18).toString('hex')

/** Returns the files under `dir` that hold the text, be it plain, in hex or in base64. */
async function filesWith(dir: string, text: string): Promise<string[]> {
  const base64 = [0, 1, 2].map((from) => Buffer.from(text.slice(from, from + 30)).toString('base64'))
  const spellings = [text, Buffer.from(text).toString('hex'), ...base64]
  const found: string[] = []
  for (const name of await readdir(dir, { recursive: true })) {
    // Folders, sockets and files that the node has just removed have no content.
    const content = await readFile(join(dir, name)).catch(() => Buffer.alloc(0))
    if (spellings.some((spelling) => content.includes(spelling))) found.push(name)
  }
  return found
}

it('a sealed value and file reach their reader, and their text is in no file of any node', async () => {
  const ada = await connect(0, adaKeys)
  const bob = await connect(1, bobKeys)
  const texts = { value: randomText(), file: randomText(), plain: randomText() }
  await ada.request({ set: 'terms', value: await seal({ note: texts.value }, bob.publicKey) })
  const id = await ada.upload(await seal(new File([texts.file], `${texts.file}.txt`), bob.publicKey), '')
  await ada.request({ set: 'plain', value: texts.plain })

  const terms = await bob.read<string>({ get: 'terms' }, { after: ada.seenSeq })
  expect(await unseal(terms, bobKeys)).toEqual({ note: texts.value })
  await expect(unseal(terms, adaKeys)).rejects.toMatchObject({ code: 'not_for_you' })
  const download = await fetch(await bob.link({ file: id }))
  expect(await (await unseal(await download.blob(), bobKeys)).text()).toBe(texts.file)
  const printed = await runCli(['unseal', '--key', join(keys, 'bob')], undefined, terms)
  expect(printed).toMatchObject({ code: 0, stdout: `{"note":"${texts.value}"}` })

  // A browser's user has only the recovery phrase.
  const [phrase, sealed] = [join(keys, 'bob.phrase'), join(keys, 'file.age')]
  await writeFile(phrase, toRecoveryPhrase(bobKeys))
  const asBob = ['client', cluster.node(1).userUrl, '--phrase', phrase]
  const { stdout: link } = await runCli([...asBob, '--link', JSON.stringify({ file: id })])
  expect(link).toContain(`user=${bob.publicKey}`)
  await writeFile(sealed, Buffer.from(await (await fetch(link)).arrayBuffer()))
  expect(await runCli(['unseal', sealed, '--phrase', phrase])).toMatchObject({ code: 0, stdout: texts.file })
  const both = await runCli([...asBob, '--key', join(keys, 'ada'), '--link', 'a'])
  expect(both).toMatchObject({ code: 2, stderr: expect.stringContaining('cannot be used together') })

  for (const { dir } of cluster.nodes) {
    expect([...(await filesWith(dir, texts.value)), ...(await filesWith(dir, texts.file))]).toEqual([])
    // The search does find what is not sealed.
    expect((await filesWith(dir, texts.plain)).length).toBeGreaterThan(2)
  }
})

it('a private event reaches only its user, by WebSocket and by HTTP', needsLanguage('python'), async () => {
  const ada = await connect(0, adaKeys)
  const firstOf = async (client: HotPocketClient, cursor: number) => {
    for await (const { value } of await client.subscribe('deal', { cursor })) return value
    return null
  }
  const clients = [await connect(1, bobKeys), await connect(1), ada]
  const live = Promise.all(clients.map((client) => firstOf(client, 0)))
  await ada.request({ set: 'deal', value: 'private', to: [bobKeys.publicKey] })
  await ada.request({ set: 'deal', value: 'public' })
  expect(await live).toEqual(['private', 'public', 'public'])
  expect(await Promise.all(clients.map((client) => firstOf(client, 0)))).toEqual(['private', 'public', 'public'])

  const script = `import hp_client, sys, time
from hp_client import Client, Key
for key in Key.load_or_create(sys.argv[2]), Key():
    for private in True, False:
        client = Client(sys.argv[1], key=key)
        print(next(client.subscribe("deal", "0", read={"get": "deal"}, on_state=print, private=private)).value)
# A subscription outlives its signatures, and then misses nothing.
hp_client._LIFE_USUAL = 2
bob, signatures = Client(sys.argv[1], key=Key.load_or_create(sys.argv[2])), []
sign = bob._sign
def sign_and_emit(data):
    signatures.append(data)
    if len(signatures) == 2:
        hp_client._LIFE_USUAL = 45
        Client(sys.argv[1]).request({"set": "later", "value": "renewed", "to": sign(b"")["HP-User"]})
    return sign(data)
bob._sign = sign_and_emit
print(next(bob.subscribe("later", "0")).value)
# Without a signature, this machine's clock does not matter.
time.time = lambda: 0
print(next(Client(sys.argv[1]).subscribe("deal", "0")).value)`
  const args = ['-B', '-c', script, cluster.node(1).userUrl.replace('ws', 'http'), join(keys, 'bob')]
  const { stdout } = await promisify(execFile)('python3', args, { cwd: join(PACKAGE_DIR, 'dist/sdk') })
  expect(stdout).toBe('private\npublic\npublic\npublic\nrenewed\npublic\n')
})

it('a browser opens what Node.js has sealed, and the reverse', needs('Chromium', HAS_BROWSER), async () => {
  const { page } = await openPage()
  const script = join(PACKAGE_DIR, 'dist/program/hp-seal.js')
  await page.route('**/*', (route) =>
    route.fulfill(route.request().url().endsWith('.js') ? { path: script } : { contentType: 'text/html' })
  )
  await page.goto(cluster.node(0).userUrl.replace('ws', 'http'))
  const sealed = await page.evaluate<string>(`import('./hp-seal.js').then(async ({ seal, unseal }) => {
    const bob = { secretKey: Uint8Array.of(${[...bobKeys.secretKey]}) }
    const value = await unseal(${JSON.stringify(await seal('é', bobKeys.publicKey))}, bob)
    const file = await unseal(await seal(new File([value], 'name'), '${bobKeys.publicKey}'), bob)
    return seal(await file.text(), '${adaKeys.publicKey}')
  })`)
  expect(await unseal(sealed, adaKeys)).toBe('é')
})
