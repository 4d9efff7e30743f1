/** Follows docs/web-application.md as a reader would: it saves the page's files, types its commands, and clicks in Chromium. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { stripVTControlCharacters } from 'node:util'
import type { Browser, Locator, Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { adminRequest } from '../../src/admin/index.js'
import { parseCursor } from '../../src/codec/events/cursor.js'
import { findInPath } from '../../src/config/index.js'
import { readNodePid } from '../../src/system/directory-lock.js'
import { addAuthenticator, HAS_BROWSER, openPage } from '../helpers/browser.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { needs } from '../helpers/needs.js'
import { MAIN } from '../helpers/node-process.js'
import { findFreePort, findFreeRow } from '../helpers/ports.js'
import { showsIn } from '../helpers/shown-output.js'
import { installBetterSqlite } from '../helpers/sqlite-builds.js'
import { PATIENCE_MS, waitUntil } from '../helpers/wait.js'

const PAGE = readFileSync(new URL('../../docs/web-application.md', import.meta.url), 'utf8')
const STAYS = /^(hp-p2p (dev|run|join)|npx)\b/
const WORKER = /^npx tsx/
const NETWORK_ID = /\b(\w{64}-\d+-\d+-[\w-]+)/
const ITEM = '<img src=x onerror=alert(1)> Ü'
const SECRET = 'Nobody else may read these terms.'
const TERMS = Buffer.concat([Buffer.from(SECRET), randomBytes(200_000)])
const HAS_SQLITE = !process.version.startsWith('v20') || (await findInPath('c++')) !== null

type Step = { path: string; content: string } | { firm: string; command: string; shown: string }

/** The page's files and commands, in their order. The sentence before a file ends with its path. */
function readSteps(page: string): Step[] {
  return [...page.matchAll(/(?:`([^`\n]+)`:\n\n)?```(\w+)\n(.*?)```/gs)].flatMap(
    ([, path, kind, block = '']): Step[] => {
      // caddy.test.ts runs this one.
      if (kind === 'caddyfile') return []
      if (kind !== 'console') return [{ path: path ?? expect.fail(`no path for ${block}`), content: block }]
      return block.split(/^(?=\w*\$ )/m).map((step) => {
        const [, firm = '', command = '', shown = ''] = /^(\w*)\$ ([^\n]*)\n(.*)$/s.exec(step) ?? []
        return { firm, command, shown }
      })
    }
  )
}

/** Does what the page says. The ports differ, because other tests run beside this one. */
async function startReader() {
  const dir = await makeTempDir()
  const [base, webhook] = [await findFreeRow(40), await findFreePort()]
  const ports: Record<string, number> = { 8080: base, 8090: base + 10, 9000: webhook }
  const withPorts = (text: string) => text.replace(/\b(80[89]0|9000)\b/g, (port) => `${ports[port]}`)
  const flags: Record<string, string> = {
    'hp-p2p dev': `--base-port ${base}`,
    'hp-p2p new ../node --binary . --closed': `--pubport ${base} --peerport ${await findFreePort()}`
  }
  const steps = readSteps(withPorts(PAGE))
  /** What the reader puts in place of `<name>`. */
  const known: Record<string, string> = {}
  const fillIn = (text: string) => text.replace(/<([a-z ]+)>/g, (all, name) => known[name] ?? all)
  writeFileSync(join(dir, 'hp-p2p'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
  const running = new Map<ChildProcess, { command: string; ended: Promise<unknown> }>()
  let cwd = dir

  async function pressCtrlC(commands = /./): Promise<void> {
    const chosen = [...running].filter(([, { command }]) => commands.test(command))
    for (const [{ pid }] of chosen) process.kill(-(pid as number), 'SIGINT')
    await Promise.all(chosen.map(([, { ended }]) => ended))
  }
  onCleanup(() => pressCtrlC())

  /** Waits for the shown output, and returns a function that gives all output so far. North's machine has the project. */
  async function type(command: string, shown = '', firm = ''): Promise<() => string> {
    const folder = ['', 'north'].includes(firm) ? cwd : join(dir, firm)
    mkdirSync(folder, { recursive: true })
    // Vitest's NODE_ENV would make Vite build the page for development.
    const env = { ...process.env, NODE_ENV: undefined, PATH: `${dir}:${process.env.PATH}` }
    const child = spawn('bash', ['-c', `${fillIn(command)} ${flags[command] ?? ''}`], {
      cwd: folder,
      env,
      detached: true
    })
    const ended = once(child, 'close')
    running.set(child, { command, ended })
    child.once('exit', () => running.delete(child))
    let printed = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => (printed += stripVTControlCharacters(`${data}`)))
    if (!STAYS.test(command)) expect(await ended, `${command}\n${printed}`).toEqual([0, null])
    const isShown = () => showsIn(printed, shown) || (child.exitCode !== null && expect.fail(`${command}\n${printed}`))
    await waitUntil(command, isShown, { timeoutMs: 4 * PATIENCE_MS, describe: () => printed })
    return () => printed
  }

  /** The other tests' build of better-sqlite3 saves a compilation. */
  async function installPackages(): Promise<void> {
    await type('npm install --no-audit --no-fund')
    if (!process.version.startsWith('v20')) return
    cpSync(await installBetterSqlite(), join(cwd, 'node_modules'), {
      recursive: true,
      force: false,
      verbatimSymlinks: true
    })
  }

  /** Follows the page up to the next command or file that matches, and with it. */
  async function followTo(last: RegExp): Promise<() => string> {
    for (let step = steps.shift(); step !== undefined; step = steps.shift()) {
      let printed = () => ''
      if ('path' in step) writeFileSync(join(cwd, step.path), fillIn(step.content))
      else if (step.command.startsWith('cd ')) cwd = join(cwd, step.command.slice('cd '.length))
      else if (step.command === 'npm install --save-exact better-sqlite3@12.11.1') await installPackages()
      else printed = await type(step.command, step.shown, step.firm)
      if (last.test('path' in step ? step.path : step.command)) return printed
    }
    return expect.fail(`the page lacks the step ${last}`)
  }

  const path = (name: string) => join(cwd, name)

  function edit(name: string, from: RegExp | string, to: string): void {
    const text = readFileSync(path(name), 'utf8')
    expect(text).toMatch(from)
    writeFileSync(path(name), text.replace(from, to))
  }

  return { steps, known, base, webhook, followTo, type, pressCtrlC, path, edit }
}

type Reader = Awaited<ReturnType<typeof startReader>>

/** A name that the page prints in bold. */
function bold(name: string): string {
  expect(PAGE).toContain(`**${name}**`)
  return name
}

const button = (within: Page | Locator, name: string) => within.getByRole('button', { name: bold(name), exact: true })
/** A button that the page does not name. */
const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
const see = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor()
const goTo = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).click()
const find = (pattern: RegExp, text: string) => pattern.exec(text)?.[1] ?? expect.fail(`no ${pattern} in ${text}`)
const linkIn = (printed: () => string) => find(/(http\S+#join=\w+)/, printed())

const filesWith = (text: string, dir: string) => String(spawnSync('grep', ['-rlsF', text, dir]).stdout)

/** Each person has a storage and an authenticator of their own. */
async function newDevice(browser: Browser, faults: string[], hasPrf = true): Promise<Page> {
  const page = await browser.newPage()
  await addAuthenticator(page, { hasPrf })
  page.setDefaultTimeout(2 * PATIENCE_MS)
  page.on('pageerror', ({ message }) => faults.push(message))
  page.on('dialog', (dialog) => {
    faults.push("a user's text ran as a script")
    void dialog.dismiss()
  })
  return page
}

/** Nodes switch to a new program one after another, so this waits until the node serves a script with this text. */
async function waitForScript(port: number | string, text: string): Promise<void> {
  const script = async () => (await fetch(`http://127.0.0.1:${port}/assets/index.js`)).text()
  await waitUntil(`the page with ${text}`, async () => (await script().catch(() => '')).includes(text))
}

async function joinBy(page: Page, link: string, name?: string): Promise<void> {
  await page.goto(link)
  const form = page.getByRole('form', { name: 'Join with a passkey' })
  if (name !== undefined) await form.getByLabel(bold('Your name')).fill(name)
  await button(form, 'Join with a passkey').click()
  await page.waitForURL((url) => url.hash === '')
  await page.getByRole('link', { name: 'Account' }).waitFor()
}

/** Closes the dialog with a new link by the keyboard, and returns to the first page. */
async function takeLink(page: Page): Promise<string> {
  const link = await page.getByRole('textbox', { name: 'Link' }).inputValue()
  await page.keyboard.press('Escape')
  await page.getByRole('navigation').getByRole('link').first().click()
  return link
}

async function invite(page: Page, name: string, role: string): Promise<string> {
  await goTo(page, bold('Members'))
  await page.getByLabel(bold('Name')).fill(name)
  await page.getByLabel(bold('Role')).selectOption(role)
  await button(page, 'Invite').click()
  return takeLink(page)
}

async function order(page: Page, item: string): Promise<void> {
  await page.getByLabel(bold('Item')).fill(item)
  await button(page, 'Order').click()
}

async function attach(page: Page): Promise<void> {
  await page.getByLabel(bold('Terms')).setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer: TERMS })
  await button(page, 'Attach').click()
  await button(page, 'Open terms').waitFor()
}

async function download(page: Page, name: string): Promise<Buffer> {
  const [saved] = await Promise.all([page.waitForEvent('download'), button(page, name).click()])
  return readFileSync(await saved.path())
}

/** Cleo's device gives no key from a passkey, so she has a phrase. She then loses that, and gets a new link. */
async function tryLostDevice(admin: Page, old: Page, fresh: Page): Promise<void> {
  const link = await invite(admin, 'Cleo', 'editor')
  await old.goto(link.slice(0, -1))
  await see(old, 'The link is incomplete')
  await old.goto(link)
  await button(old, 'Join with a passkey').click()
  await see(old, 'cannot keep a key')
  await old.getByText('Passkeys do not work here').click()
  await button(old, 'Join without a passkey').click()
  await old.waitForURL(/#Account$/)
  await old.getByText('Show my recovery phrase').click()
  const phrase = await old.getByText(/^(\w+ ){23}\w+$/).innerText()
  await old.getByLabel('I have written down').check()
  await click(old, 'Sign out')
  await old.getByText('I have a recovery phrase').click()
  await old.getByLabel('Recovery phrase').fill(phrase)
  await click(old, 'Sign in')
  await button(old, 'Open terms').waitFor()
  expect(await old.getByRole('link', { name: 'Members' }).count()).toBe(0)
  await fresh.goto(link)
  await see(fresh, 'This link has been used')

  await goTo(admin, 'Members')
  await click(admin, `${bold('Manage')} Cleo`)
  await button(admin, 'New link').click()
  await joinBy(fresh, await takeLink(admin))
  await see(old, 'Your access has ended')
  await button(fresh, 'Open terms').click()
  await see(fresh, 'sealed for other keys')
  await goTo(fresh, 'Account')
  await fresh.getByRole('heading', { name: 'Cleo' }).waitFor()
}

/** The webhook fails at first. The worker then stops, misses an order, and delivers it after its restart. */
async function tryWorker(reader: Reader, north: Page, south: Page): Promise<void> {
  const calls: { key: unknown; order: unknown }[] = []
  const readCursor = () => readFileSync(reader.path('../worker.cursor'), 'utf8')
  const server = createServer(async (request, response) => {
    calls.push({ key: request.headers['idempotency-key'], order: await json(request) })
    response.writeHead(calls.length === 1 ? 503 : 204).end()
  }).listen(reader.webhook, '127.0.0.1')
  onCleanup(async () => void server.close().closeAllConnections())
  const start = reader.steps.find((step) => 'command' in step && WORKER.test(step.command))!
  reader.known.link = await invite(south, 'Worker', 'viewer')
  const printed = await reader.followTo(WORKER)
  await order(north, 'Nuts')
  await waitUntil('the second attempt', () => calls.length > 1, { describe: printed })
  // The cursor must follow the ledgers while the firm has no events, or a limited history would overtake it.
  const { seq } = await adminRequest(reader.path('.devnet/node1'), '/v1/status')
  await invite(north, 'Otto', 'viewer')
  await waitUntil('a later cursor', () => (parseCursor(readCursor())?.seq ?? 0) > seq, { describe: readCursor })
  await reader.pressCtrlC(WORKER)

  await button(south, 'Invoice').click()
  await button(south, 'Invoice').waitFor({ state: 'detached' })
  reader.steps.unshift(start)
  await reader.followTo(WORKER)
  await waitUntil('the missed invoice', () => calls.length > 2)
  const ordered = { key: '"order-2-ordered"', order: { item: 'Nuts' } }
  expect(calls).toMatchObject([ordered, ordered, { key: '"order-2-invoiced"' }])
}

/** A second validator stands still, which halts the network. The user is impatient, and reloads. */
async function tryHalt(page: Page, pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  try {
    await order(page, 'Springs')
    await see(page, 'Waiting for the network')
    expect(await button(page, 'Order').isDisabled()).toBe(true)
    await page.reload()
    await see(page, 'Waiting for the network')
    await order(page, 'Springs')
    await see(page, 'Please wait until')
  } finally {
    process.kill(pid, 'SIGCONT')
  }
  await see(page, 'Your last action has been carried out')
  await order(page, 'Last')
  await page.getByRole('heading', { name: 'Last' }).waitFor()
  expect(await page.getByRole('heading', { name: 'Springs' }).count()).toBe(1)
  await waitUntil('no ticket', () => page.evaluate(() => !Object.keys(localStorage).join().includes('ticket')))
}

/** Adds the other firms with the tutorial's commands, and returns the users' ports of all four nodes. */
async function addValidators({ type, base }: Reader): Promise<number[]> {
  const ports = [base]
  const approvers: string[] = []
  for (const firm of ['south', 'east', 'west']) {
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

const OPTIONS = { timeout: 900_000, ...needs('Chromium and c++', HAS_BROWSER && HAS_SQLITE) }

describe('the page "Build a web application"', () => {
  it('works as printed', OPTIONS, async () => {
    const reader = await startReader()
    const { known, base, followTo, path, edit } = reader
    await followTo(/^npm test$/)
    for (const file of ['web/network.ts', 'src/admin-link.ts']) edit(file, ':8080', `:${base}`)
    const trialLinks = [linkIn(await followTo(/North$/)), linkIn(await followTo(/South/))] as const
    const dev = await followTo(/^hp-p2p dev$/)
    const browser = (await openPage()).page.context().browser()!
    const faults: string[] = []
    const device = (hasPrf = true) => newDevice(browser, faults, hasPrf)
    const [north, south, cleo, old] = [await device(), await device(), await device(), await device(false)]

    // The template's own page works before any edit: at the address that `dev` prints, and on Vite's server.
    for (const port of [base, base + 10]) await waitForScript(port, 'Notices')
    await joinBy(north, trialLinks[0].replace('localhost', '127.0.0.1'), 'Nora')
    await joinBy(south, trialLinks[1], 'Sam')
    await north.getByLabel('Title').fill(ITEM)
    await north.getByLabel('Text').fill('Welcome')
    await north.getByRole('button', { name: 'Post' }).dblclick()
    await south.getByRole('heading', { name: ITEM }).waitFor()
    const vitePort = await findFreePort()
    await reader.type(`npx vite --port ${vitePort} --strictPort`, `localhost:${vitePort}`)
    await north.goto(`http://localhost:${vitePort}/`)
    await button(north, 'Sign in with a passkey').click()
    await see(north, 'Nora, North')
    expect(await north.getByRole('heading', { name: ITEM }).count()).toBe(1)
    await north.goto(trialLinks[0])
    await see(north, 'You are signed in as Nora')
    await reader.pressCtrlC(/^npx vite/)

    await followTo(/main\.tsx$/)
    const options = { timeoutMs: 4 * PATIENCE_MS, describe: dev }
    await waitUntil('the new program', () => dev().includes('the new program runs'), options)
    for (const page of [north, south]) {
      await waitForScript(new URL(page.url()).port, 'Open terms')
      await page.reload()
    }
    await order(north, ' ')
    await see(north, 'item: this must not be blank')
    await order(north, ITEM)
    await south.getByRole('heading', { name: ITEM }).waitFor()
    await attach(north)
    expect((await download(south, 'Open terms')).equals(TERMS)).toBe(true)
    await button(south, 'Invoice').click()
    await see(north, 'North buys from South: invoiced')
    expect(filesWith('age-encryption.org/v1', path('.devnet/node2/state'))).not.toBe('')
    expect(filesWith(SECRET, path('.devnet'))).toBe('')
    // A link's first half is its secret.
    expect(filesWith(find(/=(\w{64})/, trialLinks[0]), path('.'))).toBe('')
    await tryLostDevice(north, old, await device())

    writeFileSync(path('order-1.json'), await download(north, 'Receipt'))
    known.id = find(NETWORK_ID, (await followTo(/^hp-p2p status/))())
    await followTo(/^hp-p2p verify/)
    await tryWorker(reader, north, south)
    for (const page of browser.contexts().flatMap((context) => context.pages())) await page.goto('about:blank')
    await reader.pressCtrlC()
    await followTo(/^npm test$/)

    edit('src/organizations.json', /.+/s, '{}')
    await followTo(/^hp-p2p run/)
    const ports = await addValidators(reader)
    // Chromium finds every name below localhost on this machine.
    const hosts = ['north', 'south', 'east', 'west'].map((firm, at) => `${firm}.orders.localhost:${ports[at]}`)
    const id = find(NETWORK_ID, (await reader.type('hp-p2p status ../node'))())
    edit('web/network.ts', /(?<=PASSKEY_DOMAIN.* = )undefined/, "'orders.localhost'")
    edit('web/network.ts', /(?<=NETWORK.* = )undefined/, `'${id}'`)
    edit('web/network.ts', /(?<=OTHER_NODES.* = )\[\]/, JSON.stringify(hosts.map((host) => `ws://${host}`)))
    const links = [linkIn(await followTo(/North/)), linkIn(await followTo(/South/))]
    known.hash = find(/program (\w{64})/, (await followTo(/^hp-p2p deploy/))())
    // Another operator can read what has changed, also in the page.
    const review = (await reader.type('hp-p2p deploy node <hash> --dry-run --no-try', '', 'south'))()
    expect(review).toMatch(new RegExp(`^=== bin/hp-public/assets/index.js$[^]*^\\+.*${id}`, 'm'))
    await followTo(/--wait$/)
    for (const port of ports) await waitForScript(port, id)
    await joinBy(north, `http://${hosts[0]}/${new URL(links[0]!).hash}`, 'Nora')
    await joinBy(south, `http://${hosts[1]}/${new URL(links[1]!).hash}`, 'Sam')

    // Cleo joins at North's node, which then dies. Her passkey alone opens the terms at another.
    await joinBy(cleo, await invite(north, 'Cleo', 'editor'))
    await order(north, 'Washers')
    await attach(north)
    const pidOf = async (dir: string) => (await readNodePid(path(dir))) ?? expect.fail(`${dir} has no process`)
    process.kill(await pidOf('../node'), 'SIGKILL')
    await cleo.goto(`http://${hosts[2]}/`)
    await button(cleo, 'Sign in with a passkey').click()
    expect((await download(cleo, 'Open terms')).equals(TERMS)).toBe(true)
    expect(await cleo.locator('body').innerText()).not.toMatch(/[0-9a-f]{8}/)
    // A page that was open goes on by itself.
    await button(south, 'Invoice').click()
    await see(north, 'invoiced')

    await tryHalt(cleo, await pidOf('../west/node'))
    expect([reader.steps, faults]).toEqual([[], []])
  })
})
