/** Follows docs/web-application.md as a reader would: it saves the page's files, types its commands, and clicks in Chromium. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { stripVTControlCharacters } from 'node:util'
import type { Locator, Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { adminRequest } from '../../src/admin/index.js'
import { parseCursor } from '../../src/codec/events/cursor.js'
import { findInPath } from '../../src/config/index.js'
import { readNodePid } from '../../src/system/directory-lock.js'
import { HAS_BROWSER, openPage } from '../helpers/browser.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { needs } from '../helpers/needs.js'
import { MAIN } from '../helpers/node-process.js'
import { findFreePort, findFreeRow } from '../helpers/ports.js'
import { NEEDS_REGISTRY } from '../helpers/registry.js'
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
  const ports: Record<string, number> = { 8080: base, 8090: base + 10, 8100: base + 20, 8110: base + 30, 9000: webhook }
  const withPorts = (text: string) => text.replace(/\b(80[89]0|81[01]0|9000)\b/g, (port) => `${ports[port]}`)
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

  /** An address that the page names. */
  function address(port: number): string {
    expect(PAGE).toContain(`<http://127.0.0.1:${port}/>`)
    return withPorts(`http://127.0.0.1:${port}/`)
  }

  const path = (name: string) => join(cwd, name)

  function edit(name: string, from: RegExp | string, to: string): void {
    const text = readFileSync(path(name), 'utf8')
    expect(text).toMatch(from)
    writeFileSync(path(name), text.replace(from, to))
  }

  return { steps, known, base, webhook, followTo, type, pressCtrlC, address, path, edit }
}

type Reader = Awaited<ReturnType<typeof startReader>>

/** A name that the page prints in bold. */
function bold(name: string): string {
  expect(PAGE).toContain(`**${name}**`)
  return name
}

const button = (within: Page | Locator, name: string) => within.getByRole('button', { name: bold(name), exact: true })
const ordersOn = (page: Page) => page.getByRole('list', { name: 'Orders' })
const seeStatus = (page: Page, status: string) => ordersOn(page).getByText(status, { exact: true }).waitFor()
const keyOn = (page: Page) => page.getByText(bold('Your key')).getByRole('code').innerText()
const find = (pattern: RegExp, text: string) => pattern.exec(text)?.[1] ?? expect.fail(`no ${pattern} in ${text}`)

const filesWith = (text: string, dir: string) => String(spawnSync('grep', ['-rlsF', text, dir]).stdout)

async function open(page: Page, url: string): Promise<void> {
  await waitUntil(url, async () => (await fetch(url).catch(() => null))?.ok === true)
  await page.goto(url)
}

/** Nodes switch to a new program one after another, so this waits until the page's node serves the new script. */
async function reloadUntil(page: Page, heading: string, inScript = 'Send your key'): Promise<void> {
  const served = async () => {
    const html = await (await fetch(page.url())).text()
    const script = await fetch(new URL(find(/src="([^"]+)"/, html), page.url()))
    return (await script.text()).includes(inScript)
  }
  await waitUntil('the new page', served)
  await page.reload()
  await page.getByRole('heading', { name: heading, exact: true }).waitFor()
}

async function order(page: Page, item: string): Promise<void> {
  await page.getByLabel(bold('Item')).fill(item)
  await page.getByLabel(bold('Price')).fill('19.99')
  await button(page, 'Order').click()
}

async function invite(page: Page, key: string, name: string, role: string): Promise<void> {
  await page.getByLabel(bold('Key')).fill(key)
  await page.getByLabel(bold('Name')).fill(name)
  await page.getByLabel(bold('Role')).selectOption(role)
  await button(page, 'Invite').click()
  // The form is emptied when the answer has come.
  await waitUntil('the invitation', async () => (await page.getByLabel('Key').inputValue()) === '')
}

async function attach(page: Page, buffer: Buffer): Promise<void> {
  await page.getByLabel(bold('Terms')).setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer })
  await button(page, 'Attach').click()
}

async function download(page: Page, name: string): Promise<Buffer> {
  const [saved] = await Promise.all([page.waitForEvent('download'), button(page, name).click()])
  return readFileSync(await saved.path())
}

/** The webhook fails at first. The worker then stops, misses an order, and delivers it after its restart. */
async function tryWorker(reader: Reader, north: Page, south: Page): Promise<void> {
  const calls: { key: unknown; order: unknown }[] = []
  const server = createServer(async (request, response) => {
    calls.push({ key: request.headers['idempotency-key'], order: await json(request) })
    response.writeHead(calls.length === 1 ? 503 : 204).end()
  }).listen(reader.webhook, '127.0.0.1')
  onCleanup(async () => void server.close().closeAllConnections())
  const start = reader.steps.find((step) => 'command' in step && WORKER.test(step.command))!
  const printed = await reader.followTo(WORKER)
  const readCursor = () => readFileSync(reader.path('../worker.cursor'), 'utf8')
  await invite(south, await waitUntil('its key', () => /key is (\w{64})/.exec(printed())?.[1]), 'Worker', 'viewer')
  await south.getByText('Worker, viewer').waitFor()
  await button(south, 'Mark paid').click()
  await waitUntil('the delivery', () => calls.length > 1, { describe: printed })
  // The cursor must follow the ledgers while the firm has no events, or a limited history would overtake it.
  const { seq } = await adminRequest(reader.path('.devnet/node1'), '/v1/status')
  await waitUntil('a later cursor', () => (parseCursor(readCursor())?.seq ?? 0) > seq + 1, {
    timeoutMs: 4 * PATIENCE_MS,
    describe: readCursor
  })
  await reader.pressCtrlC(WORKER)

  await order(north, 'Nuts')
  await seeStatus(south, 'ordered')
  reader.steps.unshift(start)
  await reader.followTo(WORKER)
  await waitUntil('the missed order', () => calls.length > 2)
  const paid = { key: '"order-1-paid"', order: { id: 1, item: ITEM, cents: 1999, status: 'paid' } }
  expect(calls).toMatchObject([paid, paid, { key: '"order-2-ordered"', order: { item: 'Nuts' } }])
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

describe('the page "Build a web application"', NEEDS_REGISTRY, () => {
  it('works as printed', OPTIONS, async () => {
    const reader = await startReader()
    const { known, followTo, address, path, edit } = reader
    await followTo(/^npm test$/)
    edit('web/network.ts', ':8080', `:${reader.base}`)
    const dev = await followTo(/^hp-p2p dev$/)
    const { page: north } = await openPage()
    const newPage = () => north.context().newPage()
    const [south, colleague, phone] = [await newPage(), await newPage(), await newPage()]
    const faults: string[] = []
    for (const page of [north, south, colleague, phone]) {
      page.setDefaultTimeout(2 * PATIENCE_MS)
      page.on('pageerror', ({ message }) => faults.push(message))
      page.on('dialog', (dialog) => {
        faults.push("a user's text ran as a script")
        void dialog.dismiss()
      })
    }

    // The template's own page works before any edit, also on Vite's server.
    await open(north, address(8080))
    await open(south, address(8090))
    await south.getByText('Total: 0').waitFor()
    await north.getByRole('button', { name: 'Add one' }).click()
    await south.getByText('Total: 1').waitFor()
    const vitePort = await findFreePort()
    await reader.type(`npx vite --port ${vitePort} --strictPort`, `localhost:${vitePort}`)
    await phone.goto(`http://localhost:${vitePort}/`)
    await phone.getByText('Total: 1').waitFor()
    await phone.goto('about:blank')
    await reader.pressCtrlC(/^npx vite/)

    known['key of north'] = await keyOn(north)
    known['key of south'] = await keyOn(south)
    await followTo(/main\.tsx$/)
    const options = { timeoutMs: 4 * PATIENCE_MS, describe: dev }
    await waitUntil('the new program', () => dev().includes('the new program runs'), options)
    await reloadUntil(north, 'Orders of north')
    await reloadUntil(south, 'Orders of south')

    await order(north, ' ')
    await north.getByText('item: this must not be blank').waitFor()
    await order(north, ITEM)
    await ordersOn(south).getByText(`1. north buys ${ITEM} from south for 19.99`).waitFor()
    await attach(north, Buffer.alloc(25_000_001))
    await north.getByText('a file can have at most 25 MB').waitFor()
    await attach(north, TERMS)
    expect((await download(south, 'Open terms')).equals(TERMS)).toBe(true)
    await button(south, 'Invoice').click()
    await seeStatus(north, 'invoiced')
    expect(filesWith('age-encryption.org/v1', path('.devnet/node2/state'))).not.toBe('')
    expect(filesWith(SECRET, path('.devnet'))).toBe('')

    await open(colleague, address(8100))
    await colleague.getByText('Send your key').waitFor()
    await invite(north, await keyOn(colleague), 'Cleo', 'clerk')
    await button(colleague, 'Join north').click()
    await button(colleague, 'Open terms').click()
    await colleague
      .getByRole('alert')
      .getByText(/sealed for other/)
      .waitFor()
    expect(await button(colleague, 'Invite').count()).toBe(0)
    await invite(north, await keyOn(colleague), 'Cleo', 'viewer')
    await button(colleague, 'Order').waitFor({ state: 'detached' })
    await north.getByText('Cleo, viewer').waitFor()
    await button(north.getByRole('listitem').filter({ hasText: 'Cleo' }), 'Remove').click()
    await colleague.getByText('Send your key').waitFor()

    await open(phone, address(8110))
    for (const page of [south, phone]) await page.getByText(bold('Use another device')).click()
    await phone.getByLabel(bold('Phrase')).fill(await south.getByText(/^(\w+ ){23}\w+$/).innerText())
    await button(phone, 'Log in').click()
    expect((await download(phone, 'Open terms')).equals(TERMS)).toBe(true)

    writeFileSync(path('order-1.json'), await download(north, 'Receipt'))
    known.id = find(NETWORK_ID, (await followTo(/^hp-p2p status/))())
    await followTo(/^hp-p2p verify/)
    await tryWorker(reader, north, south)
    for (const page of [north, south, colleague, phone]) await page.goto('about:blank')
    await reader.pressCtrlC()
    await followTo(/^npm test$/)

    edit('src/firms.ts', /'\w{64}'/g, "''")
    await followTo(/^hp-p2p run/)
    const ports = await addValidators(reader)
    await open(north, address(8080))
    await open(south, address(8090))
    await north.getByText('Send your key').waitFor()
    edit('src/firms.ts', "north: ''", `north: '${await keyOn(north)}'`)
    edit('src/firms.ts', "south: ''", `south: '${await keyOn(south)}'`)
    const id = find(NETWORK_ID, (await reader.type('hp-p2p status ../node'))())
    edit('web/network.ts', /(?<=NETWORK.* = )undefined/, `'${id}'`)
    edit('web/network.ts', /(?<=OTHER_NODES.* = )\[\]/, JSON.stringify(ports.map((port) => `ws://127.0.0.1:${port}`)))
    known.hash = find(/program (\w{64})/, (await followTo(/^hp-p2p deploy/))())
    // Another operator can read what has changed, also in the page.
    const review = (await reader.type('hp-p2p deploy node <hash> --dry-run --no-try', '', 'south'))()
    expect(review).toMatch(new RegExp(`^=== bin/hp-public/assets/index.js$[^]*^\\+.*${id}`, 'm'))
    await followTo(/--wait$/)
    await reloadUntil(north, 'Orders of north', id)
    await reloadUntil(south, 'Orders of south', id)

    // North's page goes on at another node when its own one dies.
    process.kill((await readNodePid(path('../node'))) ?? expect.fail('the node has no process'), 'SIGKILL')
    await order(north, 'Washers')
    await button(south, 'Invoice').click()
    await seeStatus(north, 'invoiced')
    expect([reader.steps, faults]).toEqual([[], []])
  })
})
