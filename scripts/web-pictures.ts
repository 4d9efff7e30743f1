/** Retakes docs/pictures/web-*.png: `npm run build && node scripts/web-pictures.ts`. It needs Chromium and npm's registry. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { findInPath } from '../src/base/util/executable.ts'

const PORT = 28_080
const PHONE = { viewport: { width: 360, height: 700 }, colorScheme: 'dark' } as const
const pathOf = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url))
const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()

async function openLink(browser: Browser, link: string, options: object = PHONE): Promise<Page> {
  const page = await browser.newPage(options)
  const devTools = await page.context().newCDPSession(page)
  const user = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true }
  await devTools.send('WebAuthn.enable')
  await devTools.send('WebAuthn.addVirtualAuthenticator', {
    options: { protocol: 'ctap2', transport: 'internal', hasPrf: true, ...user }
  })
  await page.goto(link)
  await page.getByRole('button', { name: 'Join with a passkey' }).waitFor()
  return page
}

async function accept(page: Page): Promise<void> {
  await click(page, 'Join with a passkey')
  await page.getByRole('heading', { name: 'Notices' }).waitFor()
}

async function invite(admin: Page, name: string, role: string): Promise<string> {
  const form = admin.getByRole('form', { name: 'Invite' })
  await form.getByLabel('Name').fill(name)
  await form.getByLabel('Role').selectOption(role)
  await click(admin, 'Invite')
  const link = await admin.getByRole('textbox', { name: 'Link' }).inputValue()
  await click(admin, 'Close')
  return link
}

async function post(page: Page, title: string, text: string): Promise<void> {
  await page.getByLabel('Title').fill(title)
  await page.getByLabel('Text').fill(text)
  await click(page, 'Post')
}

async function takePictures(browser: Browser, link: string, validator: number): Promise<void> {
  const admin = await openLink(browser, link, { viewport: { width: 960, height: 600 } })
  await admin.getByLabel('Your name').first().fill('Nora Berg')
  await accept(admin)
  await admin.getByRole('link', { name: 'Members' }).click()
  await invite(admin, 'Tomás Reis', 'viewer')
  const phone = await openLink(browser, await invite(admin, 'Cleo Okafor', 'editor'))
  const screens = [await phone.screenshot()]
  await accept(phone)
  await admin.getByRole('row', { name: /Cleo.*Joined/ }).waitFor()
  await admin.getByRole('heading', { name: 'Members' }).click()
  await admin.screenshot({ path: pathOf('docs/pictures/web-members.png'), fullPage: true })

  await post(phone, 'General meeting', 'We meet on 12 March at 18:00, in the old mill.')
  await phone.getByRole('button', { name: 'Withdraw' }).waitFor()
  await phone.getByRole('button', { name: 'Post', disabled: false }).waitFor()
  await phone.getByRole('heading', { name: 'Notices' }).click()
  screens.push(await phone.screenshot())
  process.kill(validator, 'SIGSTOP')
  try {
    await post(phone, 'New opening hours', 'From May, the store opens at 7:00.')
    await phone.getByText('Waiting for the network').waitFor()
    screens.push(await phone.screenshot())
  } finally {
    process.kill(validator, 'SIGCONT')
  }
  const images = screens.map(
    (png) => `<img style="border-radius:16px" src="data:image/png;base64,${png.toString('base64')}">`
  )
  await admin.setContent(`<div style="display:flex;gap:20px;width:max-content">${images.join('')}</div>`)
  await admin.setViewportSize({ width: 1200, height: 800 })
  await admin.locator('div').screenshot({ path: pathOf('docs/pictures/web-phone.png'), omitBackground: true })
}

const executablePath = findInPath('chromium') ?? findInPath('chromium-browser')
if (executablePath === null) throw new Error('Chromium is not installed')
const cli = pathOf('dist/cli/bin.cjs')
const root = mkdtempSync(join(tmpdir(), 'hp-pictures-'))
const project = join(root, 'orders')
const npm = (...args: string[]) => execFileSync('npm', args, { cwd: project, encoding: 'utf8' })
execFileSync(process.execPath, [cli, 'init', project, '--template', 'web'])
npm('install')
const link = /http\S+#join=\w+/.exec(npm('run', 'admin-link', '--', 'North', `http://localhost:${PORT}`))?.[0] as string
// Of two validators, one that stands still halts the network.
const flags = ['--contract', project, '--nodes', '2', '--base-port', `${PORT}`, '--json']
const devnet = spawn(process.execPath, [cli, 'devnet', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] })
try {
  const { nodes } = JSON.parse(String(await once(devnet.stdout, 'data')))
  await using browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--no-proxy-server'] })
  await takePictures(browser, link, nodes[1].pid)
} finally {
  devnet.kill('SIGINT')
  await once(devnet, 'close')
  rmSync(root, { recursive: true })
}
