/** Clicks through the application of docs/web-application.md in Chromium. */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { extname } from 'node:path'
import type { Browser, Locator, Page } from 'playwright-core'
import { expect } from 'vitest'
import { addAuthenticator } from './browser.ts'
import { findFreePort } from './ports.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'
import { PAGE, type Reader } from './web-guide.ts'
import { TASK_FILES } from './web-tasks.ts'

export const ITEM = '<img src=x onerror=alert(1)> Ü'
export const SECRET = 'Nobody else may read these terms.'
export const TERMS = Buffer.concat([Buffer.from(SECRET), randomBytes(200_000)])

/** A name that the page prints in bold. */
export function bold(name: string): string {
  expect(PAGE).toContain(`**${name}**`)
  return name
}

export const button = (within: Page | Locator, name: string) =>
  within.getByRole('button', { name: bold(name), exact: true })
/** A button that the page does not name. */
export const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
/** Presses a button that asks first. The page would ignore a click that follows another this fast. */
export async function confirm(within: Page | Locator, name: string): Promise<void> {
  await button(within, name).last().click({ trial: true })
  await button(within, name).last().press('Enter')
  await within.getByRole('button', { name: 'Yes' }).press('Enter')
}
export const see = (within: Page | Locator, text: string | RegExp) => within.getByText(text).first().waitFor()
export const goTo = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).click()
export const find = (pattern: RegExp, text: string) =>
  pattern.exec(text)?.[1] ?? expect.fail(`no ${pattern} in ${text}`)
export const linksIn = (printed: () => string): string[] => printed().match(/http\S+#join=\w+/g) ?? []
export const linkIn = (printed: () => string) => linksIn(printed)[0] ?? expect.fail(printed())

export const filesWith = (text: string, dir: string) => String(spawnSync('grep', ['-rlsF', text, dir]).stdout)

/** Each person has a storage and an authenticator of their own. */
export async function newDevice(browser: Browser, faults: string[], hasPrf = true): Promise<Page> {
  const page = await browser.newPage()
  await addAuthenticator(page, { hasPrf })
  page.setDefaultTimeout(2 * PATIENCE_MS)
  page.on('pageerror', ({ message }) => faults.push(message))
  page.on('dialog', (dialog) => {
    if (dialog.type() === 'beforeunload') return void dialog.accept()
    faults.push("a user's text ran as a script")
    void dialog.dismiss()
  })
  return page
}

/** Nodes switch to a new program one after another, so this waits until the node serves a file with this text. */
export async function waitForServed(port: number | string, text: string, path = '/assets/index.js'): Promise<void> {
  const served = async () => (await fetch(`http://127.0.0.1:${port}${path}`)).text()
  await waitUntil(`the page with ${text}`, async () => (await served().catch(() => '')).includes(text))
}

/** A validator stands still, which halts a network that has none to spare. */
export async function duringHalt(pid: number, act: () => Promise<void>): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await act().finally(() => process.kill(pid, 'SIGCONT'))
}

export async function joinBy(page: Page, link: string, name?: string): Promise<void> {
  if (page.url() !== link) await page.goto(link)
  const form = page.getByRole('form', { name: 'Join with a passkey' })
  if (name !== undefined) await form.getByLabel(bold('Your name')).fill(name)
  await button(form, 'Join with a passkey').click()
  await page.waitForURL((url) => url.hash === '')
  await page.getByRole('link', { name: 'Account' }).waitFor()
}

/** Closes the dialog with a new link by the keyboard, and returns to the first page. */
export async function takeLink(page: Page): Promise<string> {
  const link = await page.getByRole('textbox', { name: 'Link' }).inputValue()
  await page.keyboard.press('Escape')
  await page.getByRole('navigation').getByRole('link').first().click()
  return link
}

export async function invite(page: Page, name: string, role: string): Promise<string> {
  await goTo(page, bold('Members'))
  const form = page.getByRole('form', { name: 'Invite' })
  await form.getByLabel(bold('Name')).fill(name)
  await form.getByLabel(bold('Role')).selectOption(role)
  await button(form, 'Invite').click()
  return takeLink(page)
}

export async function order(page: Page, item: string): Promise<void> {
  await page.getByLabel(bold('Item')).fill(item)
  await button(page, 'Order').click()
}

export async function attach(page: Page | Locator, buffer = TERMS): Promise<void> {
  await page
    .getByLabel(bold('Terms'), { exact: true })
    .setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer })
  await button(page, 'Attach').click()
}

export async function download(page: Page, name: string): Promise<Buffer> {
  const [saved] = await Promise.all([page.waitForEvent('download'), button(page, name).last().click()])
  return readFileSync(await saved.path())
}

export const readPhrase = (within: Page | Locator) => within.getByText(/^(\w+ ){23}\w+$/).innerText()

export async function signInByPhrase(page: Page, phrase: string): Promise<void> {
  await page.getByText('I have a recovery phrase').click()
  await page.getByLabel('Recovery phrase').fill(phrase)
  await click(page, 'Sign in')
}

/** Begins to replace the member's key on the page Account, and returns the new phrase. */
export async function replaceKey(page: Page, by: string): Promise<string> {
  await click(page, by)
  const phrase = await readPhrase(page.getByRole('dialog'))
  await page.getByLabel('I have these words').check()
  await button(page, 'Replace my key').click()
  return phrase
}

/** Adds a second list to the project, but forgets to announce a removal. */
export function addTasks({ path }: Reader): void {
  for (const [name, code] of Object.entries(TASK_FILES))
    writeFileSync(path(name), code.replace(/announce.*tasks:removed/, 'if (id !== 1) $&'))
  const edit = (name: string, added: string, change: (text: string) => string) =>
    writeFileSync(
      path(name),
      `import { ${added} } from './tasks${extname(name)}'\n${change(readFileSync(path(name), 'utf8'))}`
    )
  edit('src/contract.ts', 'TASK_TABLE, taskCalls', (text) =>
    text.replace('...orderCalls', '$&, ...taskCalls').replace('every: DAY })', '$&, TASK_TABLE')
  )
  edit('web/main.tsx', 'Tasks', (text) => text.replace('Orders, Notices', '$&, Tasks'))
}

/** A colleague watches the list of `addTasks`, and loses the right to it. */
export async function tryTasks(admin: Page, colleague: Page): Promise<void> {
  const shows = (titles: string) =>
    waitUntil(`the tasks "${titles}"`, async () => (await colleague.locator('h2').allInnerTexts()).join('') === titles)
  const finish = (title: string) => admin.locator(`article:has(h2:text-is("${title}")) button`).click()
  await joinBy(colleague, await invite(admin, 'Tom', 'editor'))
  for (const page of [admin, colleague]) await goTo(page, 'Tasks')
  for (const title of 'BDAC') {
    await admin.getByLabel('Task').fill(title)
    await click(admin, 'Add')
    await admin.getByRole('button', { name: 'Add', disabled: false }).waitFor()
  }
  await shows('ABC')
  await click(colleague, 'Show more')
  await shows('ABCD')
  // The button is gone, and the keyboard goes on before the new rows.
  expect(await colleague.locator('article:focus h2').innerText()).toBe('C')
  await finish('A')
  await shows('BCD')
  for (const [role, titles] of Object.entries({ viewer: '', editor: 'BCD' })) {
    await goTo(admin, 'Members')
    await click(admin, 'Manage Tom')
    await admin.getByRole('dialog').getByLabel('Role').selectOption(role)
    await click(admin, 'Save')
    await shows(titles)
  }
  expect(await colleague.getByRole('alert').allInnerTexts()).toEqual([])
  await goTo(admin, 'Tasks')
  await finish('B')
  await see(colleague, 'did not announce that row 1 of the list "tasks" was removed')
  await shows('CD')
  await goTo(admin, 'Orders')
}

/** The last step of the page. */
export async function tryBackOffice({ followTo, known, path, base }: Reader, north: Page, south: Page): Promise<void> {
  const added = (await followTo(/^hp-p2p integration add/, /^hp-p2p deploy/))()
  const token = find(/(hpt_\w+)/, added)
  Object.assign(known, { token, secret: find(/(whsec_\S+)/, added) })
  await goTo(north, 'Members')
  const form = north.getByRole('form', { name: 'Add program' })
  await form.getByLabel('Name').fill('Back office')
  const key = form.getByLabel(bold('Public key'))
  // A token that is pasted by mistake must not get into a ledger.
  await key.fill(token)
  expect(await form.locator('input:invalid').count()).toBe(1)
  await key.fill(` ${find(/public key +(\w+)/, added).toUpperCase()} `)
  await button(form, 'Add program').click()
  await north.getByRole('row', { name: /Back office Editor Program/ }).waitFor()
  await goTo(north, 'Orders')
  known.order = find(/"id":(\d+)/, (await followTo(/^curl/))())
  const terms = '%PDF-1.4 a confidential price'
  const headers = { Authorization: `Bearer ${token}`, 'HP-Message': `attach ${known.order}` }
  const plain = await fetch(`http://127.0.0.1:${base}/v1/upload/terms.age`, { method: 'PUT', headers, body: terms })
  expect(await plain.text()).toContain('only sealed files')
  writeFileSync(path('terms.pdf'), terms)
  await followTo(/-T terms\.age/)
  await followTo(/^npm install standardwebhooks/)
  const rivets = south.getByRole('article').filter({ hasText: 'Rivets' })
  await button(rivets, 'Open terms').waitFor()
  await Promise.all([followTo(/office\.mjs$/), confirm(rivets, 'Approve')])
  await see(north, 'North buys from South: approved')
  const [opened] = await Promise.all([south.waitForEvent('download'), button(rivets, 'Open terms').click()])
  expect(readFileSync(await opened.path(), 'utf8')).toBe(terms)
  expect(filesWith('confidential price', path('../node'))).toBe('')
}

/** Adds the other firms with the tutorial's commands, and returns the users' ports of all nodes. */
export async function addValidators({ type, base }: Reader, firms = ['south', 'east', 'west']): Promise<number[]> {
  const ports = [base]
  const approvers: string[] = []
  for (const firm of firms) {
    const invitation = find(/(hpinvite1_\S+)/, (await type('hp-p2p invite ../node'))())
    const port = base + 10 * ports.length
    const flags = `--pubport ${port} --peerport ${await findFreePort()}`
    const printed = await type(`hp-p2p join node ${invitation} ${flags}`, '', firm)
    await Promise.all(approvers.map((other) => type(`hp-p2p unl add node ${invitation} --wait`, 'in force', other)))
    const options = { timeoutMs: 4 * PATIENCE_MS, describe: printed }
    await waitUntil(`the validator ${firm}`, () => printed().includes('is a validator now'), options)
    approvers.push(firm)
    ports.push(port)
  }
  return ports
}
