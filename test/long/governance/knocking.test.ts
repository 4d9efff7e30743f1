/** Nodes that join a closed network by an address, with the defaults of a new project. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { addressesOf } from '../../../src/cli/commands/join.ts'
import { findInvitation, type Invitation } from '../../../src/cli/operator/invitation-line.ts'
import { prepareJoin } from '../../../src/governance/join/prepare.ts'
import { adminRequest, type PeerRow } from '../../../src/operator/admin-api/index.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'

const base = await makeTempDir()
const stops: (() => Promise<unknown>)[] = []
afterAll(() => Promise.all(stops.map((stop) => stop())))

async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await callCli(args)
  expect(code, stdout + stderr).toBe(0)
  return stdout
}

/** Resolves once the command has printed its key. */
async function knock(name: string, port: number, ...flags: string[]) {
  const [dir, peerport] = [join(base, name), await findFreePort()]
  const own = ['--name', name, '--peerport', `${peerport}`, '--pubport', `${await findFreePort()}`]
  const env = { ...process.env, HP_P2P_CFG_IP: HOST }
  const child = spawn(process.execPath, [MAIN, 'join', dir, `${HOST}:${port}`, ...own, ...flags], { env })
  const exited = once(child, 'close')
  const stop = (signal: NodeJS.Signals = 'SIGKILL') => {
    child.kill(signal)
    return exited
  }
  stops.push(stop)
  let said = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (said += chunk))
  const says = (words: string) => waitUntil(words, () => said.includes(words), { describe: () => said })
  await says('keeps its key')
  return { dir, peerport, key: /with the key (\w{64})/.exec(said)?.[1] ?? '', stop, exited, says, said: () => said }
}

const waitingAt = async (dir: string) =>
  (await callJson<PeerRow[]>(['peers', dir])).filter(({ waitingSinceMs }) => waitingSinceMs !== undefined)

describe('a closed network', { timeout: 400_000 }, () => {
  let founder: NodeProcess
  let networkId: string
  let [ada, bob, cy] = [] as unknown as [Knocker, Knocker, Knocker]
  type Knocker = Awaited<ReturnType<typeof knock>>

  it('lists a node that knocks, which learns nothing, and keeps its key when it is interrupted', async () => {
    await succeed('init', join(base, 'project'), '--template', 'node')
    await succeed('new', join(base, 'founder'), '--binary', join(base, 'project'))
    founder = await onFreePorts(join(base, 'founder'))
    stops.push(() => founder.kill())
    await founder.start()
    networkId = (await founder.waitFor('its ledgers', ({ seq }) => seq > 0)).fullNetworkId as string

    const first = await knock('ada', founder.ports.peerport)
    expect(first.said()).toContain(`hp-p2p unl add <dir> ${first.key}`)
    expect(first.said()).not.toContain(networkId.slice(0, 16))
    expect(await waitingAt(founder.dir)).toMatchObject([{ publicKey: first.key, claimedName: 'ada', connected: false }])
    expect(await succeed('peers', founder.dir)).toMatch(RegExp(`^${first.key} +ada `, 'm'))
    await first.stop('SIGINT')
    expect(readdirSync(join(base, '.ada.joining')).sort()).toEqual(['hist', 'key'])
    expect(statSync(join(base, '.ada.joining/key')).mode & 0o777).toBe(0o600)
    ada = await knock('ada', founder.ports.peerport)
    expect(ada.key).toBe(first.key)
  })

  it('admits nobody by a claimed name, or by the start of a key', async () => {
    for (const word of ['ada', ada.key.slice(0, 6), ada.key.slice(0, 16)])
      for (const command of [
        ['unl', 'add', founder.dir, word],
        ['peers', 'admit', founder.dir, word],
        ['peers', 'name', founder.dir, word, 'friend']
      ])
        expect((await callCli(command)).code, command.join(' ')).not.toBe(0)
    expect(await callJson(['peers', 'guests', founder.dir])).toEqual([])
  })

  it('admits a node in the console, by its whole key', needs('Chromium', HAS_BROWSER), async () => {
    const eve = await knock('eve', founder.ports.peerport, '--no-start')
    const { page, errors } = await openPage({ viewport: { width: 1280, height: 800 } })
    await page.goto((await callJson<{ url: string }>(['console', founder.dir])).url)
    const notice = page.getByText('2 nodes wait to be admitted')
    expect((await notice.boundingBox())?.y).toBeLessThan(750)
    await page.getByRole('button', { name: 'Compare the key' }).click()
    const [field, admit] = [
      page.getByLabel('Key from the node'),
      page.getByRole('button', { name: 'Admit as an observer' })
    ]
    await field.fill(eve.key.slice(0, -1) + (eve.key.endsWith('0') ? '1' : '0'))
    await page.getByText('No waiting node has this key').waitFor()
    expect(await admit.isDisabled()).toBe(true)
    await field.fill(eve.key)
    await admit.click()
    expect(await eve.exited, eve.said()).toEqual([0, null])
    expect(await callJson(['peers', 'guests', founder.dir])).toMatchObject([{ publicKey: eve.key }])
    expect(errors).toEqual([])
    await page.close()
  })

  it('is waited for if it restarts while an admitted node fetches the program', async () => {
    let restart: Promise<void> | undefined
    const onUnreachable = vi.fn()
    const joined = await prepareJoin({
      ...{ dir: join(base, 'fay'), address: `/ip4/${HOST}/tcp/${founder.ports.peerport}/ws`, network: null },
      ...{ history: 'full' as const, config: {}, log: pino({ level: 'silent' }), signal: new AbortController().signal },
      waiting: {
        name: 'fay',
        forMs: Number.POSITIVE_INFINITY,
        onRefused: (key) => void succeed('peers', 'admit', founder.dir, key),
        onUnreachable
      },
      onStep: () => {
        restart ??= founder.kill().then(() => founder.start())
      }
    })
    await restart
    expect(onUnreachable).toHaveBeenCalledWith(expect.stringContaining('was lost'))
    expect(joined.isClosed).toBe(true)
  })

  it('is waited for by an invited node too, whose invitation stays valid', async () => {
    const invitation = findInvitation(await succeed('invite', founder.dir, '--observer')) as Invitation
    const [address = ''] = await addressesOf(invitation)
    let restart: Promise<void> | undefined
    const [onRefused, onUnreachable] = [vi.fn(), vi.fn()]
    const { publicKey } = await prepareJoin({
      ...{ dir: join(base, 'gus'), address, invitation, network: networkId, history: 'full' as const, config: {} },
      ...{ log: pino({ level: 'silent' }), signal: new AbortController().signal },
      waiting: { name: 'gus', forMs: Number.POSITIVE_INFINITY, onRefused, onUnreachable },
      onStep: () => {
        restart ??= founder.kill().then(() => founder.start())
      }
    })
    await restart
    expect(onUnreachable).toHaveBeenCalledWith(expect.stringContaining('was lost'))
    expect(onRefused).not.toHaveBeenCalled()
    expect(await callJson(['peers', 'guests', founder.dir])).toContainEqual(expect.objectContaining({ publicKey }))
  })

  it('is waited for while it restarts', async () => {
    await founder.stop()
    await ada.says('still waiting')
    await founder.start()
    await founder.waitFor('its start', () => true)
    await waitUntil('the next knock', async () => (await waitingAt(founder.dir)).length === 1)
  })

  it('makes validators of those that catch up, and reports the one that does not', async () => {
    bob = await knock('bob', founder.ports.peerport)
    // It connects to fetch the program, and never runs.
    cy = await knock('cy', founder.ports.peerport, '--no-start', '--network', networkId)
    await succeed('unl', 'add', founder.dir, ada.key, bob.key, cy.key)
    expect(await cy.exited).toEqual([0, null])
    await founder.waitFor('the new validators', ({ quorum }) => quorum.validators > 1, 200_000)
    const { code, stdout, stderr } = await callCli(['unl', 'add', founder.dir, ada.key, bob.key, cy.key, '--wait', '1'])
    expect(stdout.trimEnd().split('\n')).toEqual([
      `add validator ${ada.key}: in force`,
      `add validator ${bob.key}: in force`,
      expect.stringMatching(RegExp(`${cy.key}: pending, 0 of 3 .* is not connected`))
    ])
    expect([code, stderr]).toEqual([1, expect.stringContaining(`hp-p2p unl add <dir> ${cy.key}`)])
    for (const node of [ada, bob]) await node.says('The node is a validator now.')
    expect(await succeed('client', founder.userUrl, '--request', 'add 5')).toContain('5')
  })

  it("leaves them closed, with a validator's history and without the key file", () => {
    for (const { dir } of [ada, bob, cy])
      expect(JSON.parse(readFileSync(join(dir, 'cfg/hp.cfg'), 'utf8'))).toMatchObject({
        restrict: true,
        history: 'full'
      })
    expect(readdirSync(base).filter((name) => name.endsWith('.joining'))).toEqual([])
  })

  it('needs the larger quorum for the late node, and admits one that has knocked at that observer', async () => {
    const late = await onFreePorts(cy.dir)
    stops.push(() => late.kill())
    await late.start()
    await waitUntil("the founder's approval", async () => {
      const { pending } = await adminRequest(ada.dir, '/v1/unl')
      return pending[0]?.supporters.length === 1
    })
    const dan = await knock('dan', late.ports.peerport, '--no-start')
    expect(await waitingAt(cy.dir)).toMatchObject([{ publicKey: dan.key }])
    await succeed('peers', 'admit', bob.dir, dan.key)
    expect(await dan.exited, dan.said()).toEqual([0, null])
    expect(await waitingAt(cy.dir)).toEqual([])

    expect((await founder.status())?.quorum.validators).toBe(3)
    await succeed('unl', 'add', ada.dir, bob.dir, cy.key, '--wait')
  })

  it('tells a validator that it was removed while it was stopped', async () => {
    await founder.stop()
    const { userUrls } = await adminRequest(ada.dir, '/v1/status')
    // The others refuse the removal until they have seen the newest validator vote.
    await waitUntil('the removal', async () => {
      await succeed('client', userUrls[0] as string, '--request', 'add 1')
      return (await callCli(['unl', 'remove', ada.dir, bob.dir, cy.dir, founder.publicKey, '--wait'])).code === 0
    })
    await founder.start()
    const { conditions } = await founder.waitFor('the news', (status) => status.conditions[0]?.code === 'removed')
    expect(conditions).toHaveLength(1)
    await succeed('peers', 'admit', ada.dir, founder.publicKey)
    await founder.waitFor('its return', ({ role, sync }) => role === 'observer' && sync === 'synced')
  })
})
