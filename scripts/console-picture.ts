/** Retakes docs/pictures/console*.png: `npm run build && node scripts/console-picture.ts`. It needs Chromium. */

import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { HotPocketClient } from '../dist/client/node.js'
import { findInPath } from '../src/base/util/executable.ts'
import { startNetwork } from './bench/network.ts'

const NAMES = ['paris', 'oslo', 'lisbon', 'vienna']
const CONTRACT = `import { Refusal, serve } from './hp-contract.mjs'

const MOTIONS = { 'solar-roof': { isOpen: true }, 'new-van': { isOpen: false } }

serve((request, { state }) => {
  const [, motion, choice] = request.text.split(' ')
  if (!MOTIONS[motion].isOpen) throw new Refusal('this ballot is closed')
  if (state.get(motion + request.user, false)) throw new Refusal('you have voted already')
  state.set(motion + request.user, true)
  state.set(choice, state.get(choice, 0) + 1)
  console.log('a vote on', motion)
  return { yes: state.get('yes', 0), no: state.get('no', 0) }
})
`
const VOTES = [
  [0, 'vote solar-roof yes'],
  [1, 'vote solar-roof no'],
  [1, 'vote new-van yes'],
  [2, 'vote solar-rof yes'],
  [2, 'vote solar-roof yes'],
  [0, 'vote solar-roof no'],
  [3, 'vote solar-roof yes']
] as const
const pathOf = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url))
const cli = (...args: string[]): string =>
  execFileSync(process.execPath, [pathOf('dist/cli/bin.cjs'), ...args], { encoding: 'utf8' })

const executablePath = findInPath('chromium') ?? findInPath('chromium-browser')
if (executablePath === null) throw new Error('Chromium is not installed')

const folder = mkdtempSync(join(tmpdir(), 'hp-picture-'))
const project = join(folder, 'ballot')
const source = join(project, 'bin', 'contract.mjs')
cli('init', project, '--template', 'node')
writeFileSync(source, CONTRACT)
const network = await startNetwork(NAMES.length, { contractid: 'ballot' }, project)
try {
  const [dir, otherDir] = network.nodes.map((node) => node.dir) as [string, string]
  for (const [index, name] of NAMES.entries()) cli('peers', 'name', dir, (await network.status(index)).publicKey, name)
  await using browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--no-proxy-server'] })
  const page = await browser.newPage({ viewport: { width: 1200, height: 740 } })
  await page.goto(JSON.parse(cli('console', dir, '--json')).url)
  const users = await Promise.all(network.urls.map((url) => HotPocketClient.connect(url, { sign: true })))
  for (const [user, vote] of VOTES) await users[user]?.request(vote).catch(() => {})
  await page.getByText('All is well.').waitFor()
  await page.getByText('The network survives any 1 failure.').waitFor()
  // The page polls once a second.
  await page.waitForTimeout(3000)
  await page.screenshot({ path: pathOf('docs/pictures/console.png') })

  appendFileSync(source, "MOTIONS['new-van'].isOpen = true\n")
  cli('deploy', otherDir, project)
  await page.setViewportSize({ width: 1200, height: 600 })
  await page.getByText('is proposed by oslo').waitFor()
  await page.getByRole('link', { name: 'Requests' }).click()
  await page.getByText('"yes":3').waitFor()
  await page.mouse.move(0, 0)
  await page.screenshot({ path: pathOf('docs/pictures/console-requests.png') })
  for (const user of users) await user.close()
} finally {
  await network.stop()
  rmSync(folder, { recursive: true })
}
