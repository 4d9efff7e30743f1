import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { beforeAll, describe, expect, it } from 'vitest'
import { tryParseJson } from '../../../src/base/util/json.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'

const MARKUP = { name: '<img src=x onerror=f()>', title: '<script>f()</script> & "lamp"' }

const project = await makeTempDir()

async function startNodes(): Promise<{ pid: number; userUrl: string }[]> {
  const port = await findFreeRow(40)
  const nodes = [0, 10, 20, 30].map((step) => `ws://127.0.0.1:${port + step}`)
  await writeFile(join(project, 'public/network.json'), JSON.stringify({ id: null, nodes }))
  const args = [MAIN, 'devnet', '--contract', project, '--base-port', String(port), '--json']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  onCleanup(async () => void (await Promise.all([child.kill('SIGINT'), ended])))
  const printed = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (chunk) => (printed[name] += chunk))
  const options = { timeoutMs: 4 * PATIENCE_MS, describe: () => printed.stderr }
  return Object(await waitUntil('the network', () => tryParseJson(printed.stdout), options)).nodes
}

async function submit(page: Page, name: string, fields: Record<string, string>): Promise<void> {
  const form = page.getByRole('form', { name })
  await form.getByRole('button', { disabled: false }).waitFor()
  for (const [label, value] of Object.entries(fields)) await form.getByLabel(label).fill(value)
  await form.getByRole('button').click()
}

const expectCoins = (page: Page, coins: string) =>
  page.getByLabel('Your coins').getByText(coins, { exact: true }).waitFor()

describe('the example market', { timeout: 600_000 }, () => {
  let report = ''
  beforeAll(async () => {
    expect(await callCli(['init', project, '--example', 'market'])).toMatchObject({ code: 0 })
    // Optimising SQLite would take minutes.
    const env = {
      ...process.env,
      NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS,
      CFLAGS: '-O0',
      CXXFLAGS: '-O0',
      JOBS: '2'
    }
    const running = promisify(execFile)('npm', ['test'], { cwd: project, env })
    report = (await running.catch((error) => expect.fail(error.message + error.stdout))).stdout
  }, 600_000)

  it('has the right types, and passes its own tests', () => {
    expect(report).toMatch(/ pass 6\n. fail 0\n/)
  })

  it('serves two users in Chromium while a node is killed', needs('Chromium', HAS_BROWSER), async () => {
    const [first, second, third] = await startNodes()
    if (first === undefined || second === undefined || third === undefined) throw new Error('devnet has named no nodes')
    const { page: ada, errors } = await openPage()
    const phone = await ada
      .context()
      .browser()!
      .newContext({ viewport: { width: 360, height: 740 } })
    const bob = await phone.newPage()
    bob.on('pageerror', (error) => errors.push(error.message))
    for (const page of [ada, bob]) page.setDefaultTimeout(2 * PATIENCE_MS)
    await ada.goto(first.userUrl.replace('ws', 'http'))
    await bob.goto(second.userUrl.replace('ws', 'http'))

    await submit(ada, 'Join', { 'Your name': MARKUP.name })
    await expectCoins(ada, '1,000')
    await submit(bob, 'Join', { 'Your name': MARKUP.name })
    await bob.getByRole('alert').getByText(`The name ${MARKUP.name} is taken`).waitFor()
    await submit(bob, 'Join', { 'Your name': 'Bob' })
    await submit(ada, 'Sell', { 'What you sell': MARKUP.title, Minutes: '60' })
    await submit(bob, 'Bid', { 'Your bid': '25' })
    await ada.getByRole('article', { name: MARKUP.title }).getByText('Bob leads').waitFor()
    await expectCoins(bob, '975')

    // Ada's payment goes to a node that dies with it. She also misses the event of Bob's payment there.
    process.kill(first.pid, 'SIGSTOP')
    try {
      await submit(bob, 'Pay', { To: MARKUP.name, Coins: '7' })
      await expectCoins(bob, '968')
      await submit(ada, 'Pay', { To: 'bob', Coins: '100', 'Public note': 'W'.repeat(60) })
    } finally {
      process.kill(first.pid, 'SIGKILL')
    }
    await expectCoins(ada, '907')
    await expectCoins(bob, '1,068')
    expect(await ada.getByRole('status').first().textContent()).toContain('another node, verified')

    // The network halts. Bob reloads and tries again, and yet the feed below has one such auction.
    process.kill(third.pid, 'SIGSTOP')
    try {
      await submit(bob, 'Sell', { 'What you sell': 'Short', Minutes: '0.1' })
      await bob.getByText('Waiting for the network').waitFor()
      await bob.reload()
      await bob.getByText('Waiting for the network').waitFor()
      await submit(bob, 'Sell', { 'What you sell': 'Short', Minutes: '0.1' })
      await bob.getByRole('alert').getByText('Please wait').waitFor()
    } finally {
      process.kill(third.pid, 'SIGCONT')
    }
    await bob.getByText('Your last order has been carried out').waitFor()
    await ada.getByRole('article', { name: 'Short' }).getByText('Nobody bid').waitFor()
    await bob.reload()
    await expectCoins(bob, '1,068')
    const feedOf = (page: Page) =>
      page.getByRole('region', { name: 'Activity' }).getByRole('listitem').allTextContents()
    // The feed and the lots are separate live lists, so the feed may lag behind.
    await expect.poll(() => feedOf(ada), { timeout: PATIENCE_MS }).toHaveLength(8)
    await expect.poll(() => feedOf(bob), { timeout: PATIENCE_MS }).toEqual(await feedOf(ada))
    expect(await bob.locator('main img, main script').count()).toBe(0)
    expect(await bob.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360)

    const receipt = ada.getByRole('region', { name: 'Receipts' }).getByRole('listitem').filter({ hasText: 'paid Bob' })
    await receipt.getByText('Verified').waitFor()
    const [download] = await Promise.all([ada.waitForEvent('download'), receipt.getByRole('button').click()])
    const file = join(project, 'receipt.json')
    await download.saveAs(file)
    const command = String(await ada.locator('footer code').textContent()).split(' ')
    const verified = await callCli(command.slice(1).with(1, file))
    expect(verified).toMatchObject({ code: 0, stdout: expect.stringMatching(/^Proven.*coins\\?":100,/s) })
    const check = async (text: string, verdict: RegExp) => {
      const given = { name: 'receipt.json', mimeType: 'application/json', buffer: Buffer.from(text) }
      await bob.getByLabel('Check a receipt').setInputFiles(given)
      await bob.getByLabel('Checked file').getByText(verdict).waitFor()
    }
    const text = await readFile(file, 'utf8')
    await check(text, /Verified/)
    await check(text.replaceAll('coins\\":100', 'coins\\":900'), /Not valid: the validators did not agree/)

    // Bob's laptop gets a key of its own, and revokes the phone. The phone then becomes Ada by her phrase.
    const laptop = await (await phone.browser()!.newContext()).newPage()
    laptop.setDefaultTimeout(2 * PATIENCE_MS)
    await laptop.goto(bob.url())
    const key = String(await laptop.getByLabel("This device's key").textContent())
    await submit(bob, 'Add a device', { 'Public key': ` ${key} `, 'Public label': 'Laptop' })
    await bob.getByText('(not linked yet)').waitFor()
    await submit(laptop, 'Link', { Account: 'bob' })
    await expectCoins(laptop, '1,068')
    await submit(laptop, 'Revoke', {})
    await bob.getByRole('form', { name: 'Join' }).waitFor()
    await ada.getByRole('button', { name: 'Show the recovery phrase' }).click()
    const phrase = String(await ada.getByRole('region', { name: 'Your key' }).getByRole('code').textContent())
    await submit(bob, 'Restore', { 'Recovery phrase': phrase })
    await expectCoins(bob, '907')
    await bob.getByRole('button', { name: 'Switch back to' }).waitFor()
    expect(errors.filter((error) => !error.startsWith('WebSocket connection'))).toEqual([])
  })
})
