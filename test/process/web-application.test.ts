import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { readNodePid } from '../../src/admin/lock.js'
import { HAS_BROWSER, openPage } from '../helpers/browser.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { needs } from '../helpers/needs.js'
import { MAIN } from '../helpers/node-process.js'
import { findFreePort, findFreeRow } from '../helpers/ports.js'
import { NEEDS_REGISTRY } from '../helpers/registry.js'
import { showsIn } from '../helpers/shown-output.js'
import { PATIENCE_MS, waitUntil } from '../helpers/wait.js'

const PAGE = readFileSync(new URL('../../docs/web-application.md', import.meta.url), 'utf8')
const STAYS = /^(hp-p2p (dev|run .*)|npx vite)$/
/** A picture that would tell if it ever ran as a page. */
const PICTURE = {
  name: '<b>Ü".svg',
  mimeType: 'image/svg+xml',
  buffer: Buffer.from('<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"><script>alert(1)</script></svg>')
}

type Step = { path: string; content: string } | { command: string; shown: string }

/** The page's files and commands, in their order. The sentence before a file ends with its path. */
function readSteps(page: string): Step[] {
  return [...page.matchAll(/(?:`([^`\n]+)`:\n\n)?```(\w+)\n(.*?)```/gs)].flatMap(
    ([, path, kind, block = '']): Step[] => {
      if (kind !== 'console') return [{ path: path ?? expect.fail(`no path for ${block}`), content: block }]
      return block.split(/^(?=\$ )/m).map((step) => {
        const [, command = '', shown = ''] = /^\$ ([^\n]*)\n(.*)$/s.exec(step) ?? []
        return { command, shown }
      })
    }
  )
}

/** Does what the page says. Only the ports differ, because other tests run beside this one. */
async function startReader() {
  const dir = await makeTempDir()
  const [base, vite, peer] = [await findFreeRow(40), await findFreePort(), await findFreePort()]
  const ports: Record<string, number> = { 8080: base, 8090: base + 10, 5173: vite }
  const flags = {
    'hp-p2p dev': `--base-port ${base}`,
    'npx vite': `--port ${vite} --strictPort`,
    'hp-p2p new ../node --binary . --closed': `--pubport ${base} --peerport ${peer}`
  }
  const steps = readSteps(PAGE.replace(/\b(8080|8090|5173)\b/g, (port) => `${ports[port]}`))
  writeFileSync(join(dir, 'hp-p2p'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
  const running = new Map<ChildProcess, Promise<unknown>>()
  let cwd = dir

  async function pressCtrlC(): Promise<void> {
    for (const { pid } of running.keys()) process.kill(-(pid as number), 'SIGINT')
    await Promise.all(running.values())
  }
  onCleanup(pressCtrlC)

  async function type(command: string, shown: string): Promise<void> {
    if (command.startsWith('cd ')) {
      cwd = join(cwd, command.slice('cd '.length))
      return
    }
    // Vitest's NODE_ENV would make Vite build the page for development.
    const env = { ...process.env, NODE_ENV: undefined, PATH: `${dir}:${process.env.PATH}` }
    const line = `${command} ${flags[command as keyof typeof flags] ?? ''}`
    const child = spawn('bash', ['-c', line], { cwd, env, detached: true })
    const ended = once(child, 'close')
    running.set(child, ended)
    child.once('exit', () => running.delete(child))
    let printed = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => (printed += stripVTControlCharacters(`${data}`)))
    if (!STAYS.test(command)) expect(await ended, `${command}\n${printed}`).toEqual([0, null])
    const isShown = () => showsIn(printed, shown) || (child.exitCode !== null && expect.fail(`${command}\n${printed}`))
    await waitUntil(command, isShown, { timeoutMs: 4 * PATIENCE_MS, describe: () => printed })
  }

  /** Follows the page up to this command, and with it. */
  async function followTo(last: string): Promise<void> {
    for (let step = steps.shift(); step !== undefined; step = steps.shift()) {
      if ('path' in step) {
        mkdirSync(dirname(join(cwd, step.path)), { recursive: true })
        writeFileSync(join(cwd, step.path), step.content)
        continue
      }
      await type(step.command, step.shown)
      if (step.command === last) return
    }
    expect.fail(`the page lacks the command ${last}`)
  }

  /** An address that the page names. */
  function address(printed: string): string {
    expect(PAGE).toContain(`<${printed}>`)
    return printed.replace(/\d{4}/, (port) => `${ports[port]}`)
  }

  return { steps, followTo, pressCtrlC, address, node: (number: number) => join(cwd, `.devnet/node${number}`) }
}

/** A name that the page prints in bold. */
function bold(name: string): string {
  expect(PAGE).toContain(`**${name}**`)
  return name
}

const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true })

async function logIn(page: Page, phrase: string): Promise<void> {
  await link(page, bold('Login')).click()
  await page.getByLabel(bold('Phrase')).fill(phrase)
  await page.getByRole('button', { name: bold('Log in') }).click()
}

async function seePicture(page: Page): Promise<string> {
  const picture = page.getByAltText(PICTURE.name)
  await waitUntil('the picture', async () => (await picture.evaluate((image) => Object(image).naturalWidth)) === 7)
  return (await picture.getAttribute('src')) as string
}

async function openWhenServed(page: Page, url: string, text: string): Promise<void> {
  await waitUntil(url, async () => (await fetch(url).catch(() => null))?.ok === true)
  await page.goto(url)
  await link(page, text).waitFor()
}

describe('the page "Build a web application"', NEEDS_REGISTRY, () => {
  it('works as printed', { timeout: 900_000, ...needs('Chromium', HAS_BROWSER) }, async () => {
    const { steps, followTo, pressCtrlC, address, node } = await startReader()
    await followTo('npx vite')
    const { page: laptop } = await openPage()
    const phone = await (await laptop.context().browser()!.newContext()).newPage()
    const faults: string[] = []
    for (const page of [laptop, phone]) {
      page.setDefaultTimeout(2 * PATIENCE_MS)
      page.on('pageerror', ({ message }) => faults.push(message))
      page.on('dialog', (dialog) => {
        faults.push('a stored script ran')
        void dialog.dismiss()
      })
      await page.goto(address('http://localhost:5173/'))
    }
    await laptop.getByLabel(bold('Upload')).setInputFiles(PICTURE)
    await link(laptop, PICTURE.name).click()
    await seePicture(laptop)
    expect(await phone.getByRole('listitem').count()).toBe(0)
    await link(laptop, 'Login').click()
    await laptop.getByText(bold('Show my recovery phrase')).click()
    const phrase = await laptop.getByRole('code').innerText()
    await logIn(phone, phrase)
    await link(phone, PICTURE.name).waitFor()

    await openWhenServed(phone, address('http://127.0.0.1:8090/'), 'My drive')
    await logIn(phone, phrase)
    await link(phone, PICTURE.name).click()
    await phone.reload()
    const pictureUrl = await seePicture(phone)
    const saving = phone.waitForEvent('download')
    await phone.evaluate(`location.assign(${JSON.stringify(pictureUrl)})`)
    expect((await saving).suggestedFilename()).toMatch(/Ü.\.svg$/)
    await link(phone, 'My drive').click()

    // The laptop's node dies during the large upload.
    const large = { name: 'large.bin', mimeType: 'application/octet-stream', buffer: randomBytes(25_000_000) }
    const largePath = join(await makeTempDir(), large.name)
    writeFileSync(largePath, large.buffer)
    await link(laptop, 'My drive').click()
    await laptop.getByLabel('Upload').setInputFiles(largePath)
    await laptop
      .getByRole('status')
      .getByText(/^\d{6,7} of 25000000 bytes/)
      .waitFor()
    process.kill((await readNodePid(node(1))) ?? expect.fail('the node has no process'), 'SIGKILL')
    await laptop.getByRole('status').getByText('Stored').waitFor()
    await link(phone, large.name).waitFor()
    expect(await phone.getByRole('listitem').allInnerTexts()).toEqual([PICTURE.name, large.name])
    await link(phone, large.name).click()
    const [download] = await Promise.all([phone.waitForEvent('download'), link(phone, `Get ${large.name}`).click()])
    expect(readFileSync(await download.path()).equals(large.buffer)).toBe(true)

    for (const page of [laptop, phone]) await page.goto('about:blank')
    await pressCtrlC()
    await followTo('hp-p2p run ../node')
    await openWhenServed(laptop, address('http://127.0.0.1:8080/'), 'My drive')
    await laptop.getByLabel('Upload').setInputFiles(PICTURE)
    await link(laptop, PICTURE.name).click()
    await followTo('hp-p2p deploy ../node . --wait')
    await laptop.reload()
    await link(laptop, 'My files').waitFor()
    await seePicture(laptop)
    expect([steps, faults]).toEqual([[], []])
  })
})
