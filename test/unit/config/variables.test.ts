import { generateKeyPairSync } from 'node:crypto'
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createKeyPair, toHex } from '../../../src/base/crypto/index.ts'
import {
  CONFIG_KEY_NAMES,
  CONFIG_KEYS,
  contractPaths,
  createContractDir,
  findVariables,
  keyFieldsOf,
  loadConfig,
  markNetwork,
  noteVariables,
  readRecoveries,
  refuseDroppedVariables,
  replaceKey,
  takeVariables,
  useVariables,
  variableOf,
  writeRecoveries
} from '../../../src/config/index.ts'
import { parseVariable } from '../../../src/config/variables.ts'

let root: string
let dir: string

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'hp-variables-'))
  dir = join(root, 'node')
})

afterEach(async () => {
  useVariables({})
  await rm(root, { recursive: true, force: true })
})

/** Gives the next commands these variables, which are named by their keys. */
const give = (byKey: Record<string, string>) =>
  useVariables(Object.fromEntries(Object.entries(byKey).map(([key, text]) => [variableOf(key), text])))
const load = (options = {}) => loadConfig(dir, { checkFiles: false, ...options })
const readFileOfNode = () => readFile(contractPaths(dir).config, 'utf8')
const failureOf = (work: Promise<unknown>) => work.then(String, (error: Error) => error.message)
const OWN_KEYS = CONFIG_KEY_NAMES.filter((key) => CONFIG_KEYS[key].scope === 'node')

describe('settings from the environment', () => {
  it('can spell the default of every key of the node', () => {
    for (const key of OWN_KEYS) {
      const { fallback, read } = CONFIG_KEYS[key]
      if (fallback === undefined) continue
      const text = typeof fallback === 'string' ? fallback : JSON.stringify(fallback)
      expect(read(parseVariable(key, text)), key).toEqual(fallback)
    }
  })

  it('overrides hp.cfg, and stays out of it', async () => {
    const [first, second] = ['a'.repeat(64), 'b'.repeat(64)]
    give({ peers: '[::1]:1, b:2\nc:3', restrict: 'false', pubport: '0', binargs: 'a,b c', recoveries: first })
    await createContractDir(dir, { pubport: 9000 })
    await writeRecoveries(dir, [...(await readRecoveries(dir)), second])
    const { network, users, contract, recoveries } = await load()
    expect(network.peers).toEqual(['/ip6/::1/tcp/1/ws', '/dns4/b/tcp/2/ws', '/dns4/c/tcp/3/ws'])
    expect([network.restrict, users.port, contract.args]).toEqual([false, null, ['a,b', 'c']])
    expect(recoveries).toEqual([second, first])
    const written = JSON.parse(await readFileOfNode())
    expect(written).toMatchObject({ peers: [], pubport: 9000, binargs: [], recoveries: [second] })
    expect(written.restrict).toBe(true)
  })

  it('refuses every agreed key, and names the variable of each bad value', async () => {
    await createContractDir(dir)
    for (const key of CONFIG_KEY_NAMES.filter((name) => !OWN_KEYS.includes(name))) {
      give({ [key]: '100' })
      expect(await failureOf(load())).toMatch(`${variableOf(key)}: ${key} is agreed by the network`)
    }
    const bad = { pubport: 'tcp://10.0.0.1:80', peers: '["a:1",', restrict: 'yes', peerport: '8080', pubcert: 'a.pem' }
    for (const [key, text] of Object.entries(bad)) {
      give({ [key]: text })
      expect(await failureOf(load())).toMatch(new RegExp(`^${variableOf(key)}: `))
    }
  })

  it('ignores the variables of services and of older scripts, and warns of a misspelt one', async () => {
    await createContractDir(dir)
    const before = await load()
    const env: Record<string, string> = { HP_P2P_PEERS: 'a:1', HP_P2P_ROUNDTIME: '5', HP_P2P_CFG_HISTORY: ' ' }
    for (const service of ['HP_P2P', 'HP_P2P_PEERS', 'HP_P2P_CFG', 'HP_P2P_CFG_PEERS']) {
      for (const end of ['PORT', 'PORT_8080_TCP']) env[`${service}_${end}`] = 'tcp://10.0.0.1:8080'
      for (const end of ['SERVICE_HOST', 'SERVICE_PORT', 'SERVICE_PORT_WEB', 'PORT_8080_TCP_ADDR', 'PORT_53_UDP_PORT'])
        env[`${service}_${end}`] = '8080'
    }
    useVariables(takeVariables(env))
    expect(await load()).toEqual(before)
    useVariables(takeVariables({ HP_P2P_CFG_PEER_PORT: '1' }))
    expect((await load()).warnings.join()).toMatch('did you mean HP_P2P_CFG_PEERPORT?')
  })

  it('shows a command without them what the node has started with, until a start lacks them', async () => {
    await createContractDir(dir)
    give({ announce: 'a:1', history: '30d' })
    await noteVariables(dir)
    give({ history: '20' })
    expect(await load()).toMatchObject({ history: 20, network: { announce: ['/dns4/a/tcp/1/ws'] } })
    give({})
    await noteVariables(dir)
    expect((await load()).history).toBe('full')
    await writeFile(contractPaths(dir).environment, '{')
    expect(await failureOf(load())).toMatch('is damaged')
  })

  it('refuses a start that lacks one, unless that is harmless or changes nothing', async () => {
    await createContractDir(dir)
    const restart = async (before: Record<string, string>) => {
      give(before)
      await noteVariables(dir)
      await refuseDroppedVariables(dir)
      give({})
      await refuseDroppedVariables(dir)
    }
    await expect(restart({ ip: '127.0.0.1', history: '30d' })).rejects.toThrow(/lacks \w+IP=127.0.0.1 \w+HISTORY=30d,/)
    await restart({ ip: '::', restrict: 'true', history: 'full', loglevel: 'debug', sandbox: 'off' })
  })

  it('remembers them after a loss of hist/, but not after the operator has deleted their note', async () => {
    const { hist, ledgers, environment } = contractPaths(dir)
    give({ ip: '127.0.0.1' })
    await createContractDir(dir)
    await markNetwork(dir, 'ab'.repeat(32))
    give({})
    await rm(hist, { recursive: true })
    expect((await load()).network.host).toBe('127.0.0.1')
    // These are the steps of `join`.
    await mkdir(hist)
    await noteVariables(dir, await findVariables(dir))
    await writeFile(`${ledgers}.genesis`, '')
    await expect(refuseDroppedVariables(dir)).rejects.toThrow('lacks HP_P2P_CFG_IP=127.0.0.1')
    await rm(environment)
    await refuseDroppedVariables(dir)
  })
})

describe('a secret key outside hp.cfg', () => {
  const keys = createKeyPair()
  const hex = toHex(keys.secretKey)

  /** Lays out a file as Kubernetes mounts a Secret. */
  async function mount(content: string | Buffer): Promise<string> {
    const folder = await mkdtemp(join(root, 'secret-'))
    await mkdir(join(folder, '..2026'))
    await writeFile(join(folder, '..2026', 'key'), content, { mode: 0o444 })
    await symlink('..2026', join(folder, '..data'))
    await symlink('..data/key', join(folder, 'key'))
    give({ seckeyfile: join(folder, 'key') })
    return join(folder, 'key')
  }

  it('is read as people save it, and is never written', async () => {
    await mount(`${hex}\n`)
    await createContractDir(dir)
    const marked = `\uFEFF${hex.toUpperCase()}\r\n`
    for (const content of [hex, marked, JSON.stringify(keyFieldsOf(keys), null, 2)]) {
      const keyFile = await mount(content)
      await writeRecoveries(dir, [])
      expect(await load()).toMatchObject({ keyFile, keys: { publicKey: keys.publicKey } })
    }
    expect(await readFileOfNode()).not.toMatch('seckey')
  })

  it('must belong to the directory, until rekey takes it over', async () => {
    await mount(hex)
    await createContractDir(dir)
    expect(await failureOf(replaceKey(dir))).toMatch('put the new key there')
    const { privateKey, publicKey } = generateKeyPairSync('ed25519')
    const next = Buffer.from(publicKey.export({ format: 'jwk' }).x as string, 'base64url').toString('hex')
    await mount(privateKey.export({ format: 'pem', type: 'pkcs8' }))
    expect(await failureOf(load())).toMatch(`holds the key of ${next}`)
    expect(await replaceKey(dir)).toMatchObject({ oldPublicKey: keys.publicKey, publicKey: next, isGiven: true })
    expect((await load()).keys.publicKey).toBe(next)
    expect(await readFileOfNode()).not.toMatch('seckey')
  })

  it('is missed by the name of its variable at a start without it', async () => {
    await mount(hex)
    await createContractDir(dir)
    expect(await failureOf(load({ variables: {} }))).toMatch(/^HP_P2P_CFG_SECKEYFILE is not set.*SECKEYFILE=\//)
  })

  it('is in no message and no note, wherever it was put by mistake', async () => {
    give({ seckey: hex })
    await createContractDir(dir)
    expect(await readFile(contractPaths(dir).environment, 'utf8')).not.toMatch(hex.slice(0, 16))
    give({})
    expect(await failureOf(load())).toMatch(/^HP_P2P_CFG_SECKEY: .* give it to this command too/)
    expect((await load({ needsKey: false })).keys).toEqual({ publicKey: keys.publicKey, secretKey: new Uint8Array() })
    const messages: string[] = []
    for (const key of ['seckeyfile', 'pubkey', 'pubkeyfile']) {
      give({ [key]: hex })
      messages.push(await failureOf(load()))
    }
    for (const content of ['', hex.slice(0, 64), `${hex.slice(0, 64)}${'0'.repeat(64)}`, `-----BEGIN ${hex}`]) {
      await mount(content)
      messages.push(await failureOf(load()))
    }
    for (const message of messages) {
      expect(message).toMatch(/^HP_P2P_CFG_/)
      expect(message).not.toMatch(hex.slice(0, 16))
    }
  })

  it('may not lie where peers fetch it', async () => {
    await createContractDir(dir, { keys })
    await writeFile(join(dir, 'state', 'key'), hex)
    give({ seckeyfile: 'state/key' })
    expect(await failureOf(load())).toMatch('which every peer can fetch')
  })

  it("may not lie among the contract's private files, which dry runs and restores copy", async () => {
    await createContractDir(dir, { keys })
    for (const path of ['key', 'cfg/key']) await writeFile(join(dir, path), hex)
    give({ seckeyfile: 'key' })
    expect(await failureOf(load())).toMatch("is among the contract's private files")
    give({ seckeyfile: 'cfg/key' })
    expect((await load()).keys.publicKey).toBe(keys.publicKey)
  })
})
