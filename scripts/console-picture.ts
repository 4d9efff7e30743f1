/** Retakes docs/pictures/console.png: `npm run build && npx tsx scripts/console-picture.ts`. It needs Chromium. */
import { execFileSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { findInPath } from '../dist/config/index.js'
import { closeUsers, connectUsers, startNetwork } from './bench/network.js'

const NAMES = ['paris', 'oslo', 'lisbon', 'vienna']
const USERS = 24
/** The console draws the last 30 ledgers, and counts those of the last minute. */
const TRAFFIC_MS = 60_000
const pathOf = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url))
const cli = (...args: string[]): string =>
  execFileSync(process.execPath, [pathOf('dist/cli/bin.cjs'), ...args], { encoding: 'utf8' })

const executablePath = (await findInPath('chromium')) ?? (await findInPath('chromium-browser'))
if (executablePath === null) throw new Error('Chromium is not installed')

const network = await startNetwork(NAMES.length, { contractid: 'counter' }, 'counter')
try {
  const dir = network.nodes[0]?.dir as string
  for (const [index, name] of NAMES.entries()) cli('peers', 'name', dir, (await network.status(index)).publicKey, name)
  const users = await connectUsers(network, USERS)
  await using browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--no-proxy-server'] })
  const page = await browser.newPage({ viewport: { width: 1200, height: 630 } })
  await page.goto(JSON.parse(cli('console', dir, '--json')).url)
  for (let turn = 0, endMs = Date.now() + TRAFFIC_MS; Date.now() < endMs; turn++) {
    users[turn % USERS]?.send('add 1\n')
    await sleep(400)
  }
  // The findings below the fold would describe this machine.
  const box = await page.locator('.split').boundingBox()
  if (box === null) throw new Error('the console does not show the network')
  const clip = { x: 0, y: 0, width: 1200, height: Math.ceil(box.y + box.height) + 14 }
  await page.screenshot({ path: pathOf('docs/pictures/console.png'), clip, fullPage: true })
  await closeUsers(users)
} finally {
  await network.stop()
}
