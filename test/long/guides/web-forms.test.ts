// What members meet in daily use: colleagues who act at the same time, a phone, a keyboard, and a network that halts.
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator, Page } from 'playwright-core'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { openPage } from '../../helpers/browser.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'
import { OPTIONS, startReader } from '../../helpers/web-guide.ts'
import {
  addValidators,
  attach,
  button,
  click,
  confirm,
  download,
  duringHalt,
  find,
  goTo,
  invite,
  joinBy,
  linksIn,
  newDevice,
  order,
  replaceKey,
  see,
  TERMS,
  takeLink,
  waitForServed
} from '../../helpers/web-page.ts'

const WAIT = { timeout: 2 * PATIENCE_MS }
const HAS_CADDY = spawnSync('caddy', ['version']).status === 0
const SUITE = { ...OPTIONS, ...needs('caddy', HAS_CADDY) }
const PHONE = { width: 360, height: 560 }
const DESKTOP = { width: 1280, height: 720 }

const { HP_SCREENSHOTS } = process.env
async function picture(page: Page, name: string): Promise<void> {
  for (const colorScheme of HP_SCREENSHOTS ? (['dark', 'light'] as const) : []) {
    await page.emulateMedia({ colorScheme })
    await page.screenshot({
      path: `${HP_SCREENSHOTS}/${name}-${colorScheme}.png`,
      animations: 'disabled',
      fullPage: /orders|readers/.test(name)
    })
  }
}

/** Caddy signs its own certificates, and listens on one port of the loopback. */
async function startCaddy(sites: Record<string, number>): Promise<void> {
  const home = await makeTempDir()
  const options = [
    'admin off',
    'local_certs',
    'skip_install_trust',
    'auto_https disable_redirects',
    'default_bind 127.0.0.1'
  ]
  const blocks = Object.entries(sites).map(([origin, port]) => `${origin} {\nreverse_proxy 127.0.0.1:${port}\n}\n`)
  writeFileSync(join(home, 'Caddyfile'), `{\n${options.join('\n')}\n}\n${blocks.join('')}`)
  const caddy = spawn('caddy', ['run'], { cwd: home, env: { PATH: process.env.PATH, HOME: home } })
  const ended = once(caddy, 'exit')
  onCleanup(async () => void (caddy.kill('SIGKILL') && (await ended)))
  let printed = ''
  caddy.stderr.on('data', (data) => (printed += data))
  const hasCertificates = () => printed.match(/certificate obtained/g)?.length === blocks.length
  await waitUntil('the certificates', hasCertificates, { describe: () => printed })
}

const rowOf = (page: Page, title: string) =>
  page.getByRole('article').filter({ has: page.getByRole('heading', { name: title, exact: true }) })
const isIdle = (page: Page) => page.locator('button[aria-busy=true]').waitFor({ state: 'detached' })

async function post(page: Page, title: string): Promise<void> {
  await page.getByLabel('Title').fill(title)
  await page.getByLabel('Text').fill('A text')
  await click(page, 'Post')
}

const choose = (row: Locator, name: string) =>
  row.getByLabel('Terms', { exact: true }).setInputFiles({ name, mimeType: 'application/pdf', buffer: randomBytes(9) })

async function place(page: Page, item: string): Promise<Locator> {
  await page.getByLabel('Supplier').selectOption('South')
  await order(page, item)
  await rowOf(page, item).waitFor()
  await isIdle(page)
  return rowOf(page, item)
}

describe('the web template behind Caddy, with host names', SUITE, () => {
  const faults: string[] = []
  let [nora, sam, cleo] = [] as unknown as [Page, Page, Page]
  let device: () => Promise<Page>
  let southLink: string
  let [northPid, southPid] = [0, 0]

  beforeAll(async () => {
    const reader = await startReader()
    const { base, followTo, path, type } = reader
    await followTo(/main\.tsx$/, /^npm (test|run)|^hp-p2p dev/)
    await type('npx tsc')
    await type('hp-p2p new ../node --binary .')
    await type(`HP_P2P_CFG_PUBPROXIES='["127.0.0.1"]' hp-p2p run ../node`, 'the node runs as validator')
    await addValidators(reader, ['south'])
    northPid = (await readNodePid(path('../node'))) as number
    southPid = (await readNodePid(path('../south/node'))) as number
    const port = await findFreePort()
    const [north, south] = [`https://north.orders.localhost:${port}`, `https://south.orders.localhost:${port}`]
    // This firm is only a second supplier.
    const east = `https://east.orders.localhost:${port}`
    await startCaddy({ [north]: base, [south]: base + 10, [east]: base + 10 })
    const links = linksIn(await type(`npm run deployment -- add North=${north} South=${south} East=${east}`))
    const hash = find(/program (\w{64})/, (await type('hp-p2p deploy ../node .'))())
    await type(`hp-p2p deploy node ${hash} --wait`, 'in force', 'south')
    for (const each of [base, base + 10]) await waitForServed(each, south, '/')
    const browser = (await openPage({}, ['--ignore-certificate-errors'])).page.context().browser()!
    device = () => newDevice(browser, faults)
    ;[nora, sam, cleo] = [await device(), await device(), await device()]
    await joinBy(nora, links[0]!, 'Nora')
    southLink = links[1]!
  }, OPTIONS.timeout)

  afterEach(() => expect(faults).toEqual([]))

  it('lets a reader share sealed terms with new keys, and the buyer replace them until they are approved', async () => {
    const row = await place(nora, 'Bolts')
    await attach(row, Buffer.alloc(0))
    await see(nora, 'This file is empty')
    await attach(row, Buffer.from('the wrong terms'))
    await see(nora, 'Nobody at South can open the terms yet')
    await nora.evaluate(`new MutationObserver(() => (window.shown ||= document.querySelector('progress')?.value))
      .observe(document.body, { subtree: true, childList: true, attributes: true })`)
    await row
      .getByLabel('Terms', { exact: true })
      .setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer: TERMS })
    await confirm(row, 'Replace')
    await see(nora, 'Version 2')
    expect(await nora.evaluate('window.shown')).toBeGreaterThan(0)

    await joinBy(sam, southLink, 'Sam')
    await joinBy(cleo, await invite(nora, 'Cleo', 'admin'))
    await see(sam, 'Cleo (North), Sam (South) cannot open the terms yet')
    expect(await sam.getByRole('button', { name: /Share|Open terms/ }).count()).toBe(0)
    await see(nora, 'Cleo (North), Sam (South) cannot')
    await picture(nora, 'waiting-readers')
    await confirm(row, 'Share')
    expect((await download(sam, 'Open terms')).equals(TERMS)).toBe(true)

    // The uploader's new key gets the file from somebody who has only a share.
    await goTo(nora, 'Account')
    await Promise.all([replaceKey(nora, 'New phrase only'), nora.waitForEvent('load')])
    await see(sam, 'Nora (North) cannot')
    await confirm(sam, 'Share')
    await goTo(nora, 'Orders')
    expect((await download(nora, 'Open terms')).equals(TERMS)).toBe(true)

    // The terms change under the open questions of the supplier and of a colleague.
    await cleo
      .getByLabel('Terms', { exact: true })
      .setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer: randomBytes(9) })
    await button(cleo, 'Replace').click()
    await see(cleo, 'This deletes version 2')
    await button(sam, 'Approve').click()
    await see(sam, 'with version 2')
    await row
      .getByLabel('Terms', { exact: true })
      .setInputFiles({ name: 'a.pdf', mimeType: 'application/pdf', buffer: randomBytes(9) })
    await confirm(row, 'Replace')
    await see(nora, 'Version 3')
    for (const page of [cleo, sam]) {
      await click(page, 'Yes')
      await see(page, 'The file has changed meanwhile')
    }
    expect(await button(sam, 'Invoice').count()).toBe(0)
    await confirm(sam, 'Approve')
    await see(nora, 'Order 1 · North buys from South: approved')
    expect(await button(row, 'Replace').count()).toBe(0)
    await confirm(sam, 'Invoice')
    await see(nora, /invoiced · due \w+ \d+/)
  })

  it('sends only the changed fields of an edit', async () => {
    await invite(nora, 'Tom', 'admin')
    for (const page of [nora, cleo]) {
      await goTo(page, 'Members')
      await click(page, 'Manage Tom')
    }
    const sent = nora.evaluate(`new Promise((done) => {
      const { encode } = TextEncoder.prototype
      TextEncoder.prototype.encode = function (text) { if (/^changeMember/.test(text)) done(text); return encode.call(this, text) }
    })`)
    const name = 'Tom'.padEnd(100, 'm')
    await nora.getByRole('dialog').getByLabel('Name').fill(name)
    await cleo.getByRole('dialog').getByLabel('Role').selectOption('viewer')
    await click(cleo, 'Save')
    await expect.poll(() => nora.getByRole('dialog').getByLabel('Role').inputValue(), WAIT).toBe('viewer')

    // A question that is dismissed does nothing, and leaves the dialog below it open.
    await button(nora, 'New link').click()
    await see(nora, 'signed out everywhere')
    await picture(nora, 'new-link')
    await nora.keyboard.press('Escape')
    await click(nora, 'Save')
    expect(await sent).not.toContain('role')
    await cleo.getByRole('row', { name: `${name} Viewer` }).waitFor()
    await cleo.setViewportSize({ width: 620, height: 720 })
    const manage = (await cleo.getByRole('button', { name: 'Manage Tom' }).boundingBox())!
    expect(manage.x + manage.width).toBeLessThan(620)
    await picture(cleo, 'long-name')
  })

  it("leaves a colleague's change of a field that was only touched", async () => {
    await invite(nora, 'Uma', 'editor')
    for (const page of [nora, cleo]) {
      await goTo(page, 'Members')
      await click(page, 'Manage Uma')
    }
    const name = nora.getByRole('dialog').getByLabel('Name')
    for (const key of ['End', 'x', 'Backspace']) await name.press(key)
    await nora.getByRole('dialog').getByLabel('Role').selectOption('viewer')
    await cleo.getByRole('dialog').getByLabel('Name').fill('Ulla')
    await click(cleo, 'Save')
    await nora.getByRole('dialog', { name: 'Ulla' }).waitFor()
    await click(nora, 'Save')
    await cleo.getByRole('row', { name: 'Ulla Viewer' }).waitFor()
  })

  it('takes no second tap on a button that has moved under the finger', async () => {
    await nora.setViewportSize(PHONE)
    await goTo(nora, 'Notices')
    for (const title of ['First', 'Second', 'Third', 'Fourth']) {
      await post(nora, title)
      await isIdle(nora)
    }
    const withdraw = rowOf(nora, 'Fourth').getByRole('button')
    await withdraw.click({ trial: true })
    await goTo(cleo, 'Notices')

    // The page's clock stands still, so the second tap is early even on a slow machine.
    await nora.evaluate('{ const now = performance.now(); performance.now = () => now }')
    const { x, y, width, height } = (await withdraw.boundingBox())!
    const tap = () => nora.mouse.click(x + width / 2, y + height / 2)
    await tap()
    await see(nora, 'deletes the notice "Fourth"')
    await picture(nora, 'question')
    await nora.getByRole('button', { name: 'Yes' }).dispatchEvent('click')
    await rowOf(nora, 'Fourth').waitFor({ state: 'detached' })
    await nora
      .getByRole('status')
      .getByRole('paragraph')
      .evaluateAll((all) => all.map((one) => one.querySelector('button')?.click()))
    await expect.poll(() => rowOf(nora, 'Third').getByRole('button').boundingBox(), WAIT).toMatchObject({ y })
    await tap()
    expect(await nora.getByRole('dialog').count()).toBe(0)
    await nora.evaluate('delete performance.now')
    await expect.poll(() => tap().then(() => nora.getByRole('dialog').count()), WAIT).toBe(1)
    await nora.keyboard.press('Escape')
    await expect.poll(() => cleo.locator('h2').allInnerTexts(), WAIT).toEqual(['Third', 'Second', 'First'])
  })

  it('keeps the focus near a button that goes', async () => {
    await nora.setViewportSize(DESKTOP)
    const hasFocus = (place: Locator) =>
      expect.poll(() => place.evaluate((one) => one.contains(document.activeElement)), WAIT).toBe(true)
    await rowOf(nora, 'Second').getByRole('button').press('Enter')
    await nora.getByRole('button', { name: 'Yes' }).press('Enter')
    await rowOf(nora, 'Second').waitFor({ state: 'detached' })
    await hasFocus(rowOf(nora, 'Third'))
    await goTo(nora, 'Orders')
    const row = await place(nora, 'Nuts')
    await attach(row)
    await button(row, 'Replace').waitFor()
    await hasFocus(row)
    await see(sam, 'Nuts')
    await button(rowOf(sam, 'Nuts'), 'Open terms').waitFor()
    await confirm(sam, 'Approve')
    await button(sam, 'Invoice').waitFor()
    await hasFocus(rowOf(sam, 'Nuts'))
    await picture(sam, 'orders')
    await sam.setViewportSize(PHONE)
    await rowOf(sam, 'Nuts').scrollIntoViewIfNeeded()
    await picture(sam, 'orders-phone')
  })

  it('names a field by its label, and brings the search back', async () => {
    await order(nora, ' ')
    await see(nora, 'Item must not be blank.')
    await nora.getByLabel('Search').fill('bolts')
    await rowOf(nora, 'Nuts').waitFor({ state: 'detached' })
    await goTo(nora, 'Bolts')
    await see(nora, 'Orders / 1')
    await nora.goBack()
    expect(await nora.getByLabel('Search').inputValue()).toBe('bolts')
  })

  it('finds an order by its number, shows one that is placed during a search, and keeps the supplier', async () => {
    await nora.getByLabel('Search').fill('2')
    await expect.poll(() => nora.locator('h2').allInnerTexts(), WAIT).toEqual(['Nuts'])
    const supplier = nora.getByLabel('Supplier')
    await supplier.selectOption('East')
    await order(nora, 'Pins')
    await rowOf(nora, 'Pins').waitFor()
    await isIdle(nora)
    expect([await supplier.inputValue(), await nora.getByLabel('Item').inputValue()]).toEqual(['East', ''])
  })

  it('has targets of 44 pixels on a phone', async () => {
    await nora.setViewportSize(PHONE)
    const small = await nora
      .locator('button, input, select, nav a, h2 a')
      .evaluateAll((all) => all.filter((one) => one.getBoundingClientRect().height < 44).map((one) => one.outerHTML))
    expect(small).toEqual([])
    await picture(nora, 'orders-targets')
    await nora.setViewportSize(DESKTOP)
  })

  it('says that a file was not replaced, although an approval has removed the form', async () => {
    const row = await place(nora, 'Screws')
    await attach(row)
    await goTo(cleo, 'Orders')
    await see(rowOf(sam, 'Screws'), 'Open terms')
    await choose(rowOf(cleo, 'Screws'), 'asked.pdf')
    await button(rowOf(cleo, 'Screws'), 'Replace').press('Enter')
    await see(cleo, 'This deletes version 1')

    // The upload stands still where it reads its first piece.
    await nora.evaluate(`{
      const { slice } = Blob.prototype
      const held = new Promise((done) => (window.goOn = done))
      Blob.prototype.slice = function (...range) {
        if (!window.isUploading?.()) return slice.apply(this, range)
        Blob.prototype.slice = slice
        window.isHeld = true
        return { arrayBuffer: () => held.then(() => slice.apply(this, range).arrayBuffer()) }
      }
      window.isUploading = () => !dispatchEvent(new Event('beforeunload', { cancelable: true }))
    }`)
    await isIdle(nora)
    await choose(row, 'new.pdf')
    await confirm(row, 'Replace')
    await expect.poll(() => nora.evaluate('window.isHeld'), WAIT).toBe(true)
    await confirm(rowOf(sam, 'Screws'), 'Approve')
    await button(row, 'Replace').waitFor({ state: 'detached' })
    await nora.evaluate('goOn()')
    await see(nora, 'Replace the terms with "new.pdf": This was not carried out. This order is approved.')
    await picture(nora, 'not-replaced')
    await see(cleo, 'Replace the terms with "asked.pdf": This was not carried out')
    await goTo(cleo, 'Notices')
  })

  it('says what was posted during a halt, and keeps that out of the next question', async () => {
    await goTo(nora, 'Notices')
    const withdraw = rowOf(nora, 'Third').getByRole('button')
    await duringHalt(southPid, async () => {
      await post(nora, 'Tpyo')
      await see(nora, 'Waiting for the network')
      await nora.getByLabel('Title').fill('Typo')
      await withdraw.press('Enter')
      await nora.getByRole('button', { name: 'Yes' }).press('Enter')
      await see(nora, 'Please wait until')
    })
    await see(nora, 'Post "Tpyo": This has been carried out')
    await see(nora.getByRole('form', { name: 'Post' }), 'Post "Tpyo": This was sent as it stood')
    expect(await nora.getByText('Please wait').count()).toBe(0)
    await picture(nora, 'posted')
    await withdraw.press('Enter')
    await see(nora, 'deletes the notice "Third"')
    expect(await nora.getByRole('dialog').innerText()).not.toContain('carried out')
    await nora.keyboard.press('Escape')
  })

  it('keeps typed text and a new link through a halt, and shows one short notice', async () => {
    await cleo.setViewportSize(PHONE)
    await goTo(nora, 'Members')
    await duringHalt(southPid, async () => {
      await post(cleo, 'Late')
      await cleo.getByLabel('Title').fill('The next')
      await nora.getByRole('form', { name: 'Invite' }).getByLabel('Name').fill('Ida')
      await button(nora, 'Invite').click()
      await see(nora, 'Waiting for the network')
      await goTo(nora, 'Notices')
      await nora.reload()
      await cleo.getByText('may be out of date').waitFor({ timeout: 180_000 })
      expect(await cleo.getByRole('status').getByRole('paragraph').count()).toBe(1)
      expect((await cleo.getByRole('status').boundingBox())?.height).toBeLessThan(PHONE.height / 5)
      await picture(cleo, 'halt')
    })
    await see(cleo, 'has been carried out')
    await isIdle(cleo)
    expect(await cleo.getByLabel('Title').inputValue()).toBe('The next')
    await see(nora, 'Link for Ida')
    const link = await takeLink(nora)
    await expect.poll(() => nora.evaluate('JSON.stringify(localStorage)'), WAIT).not.toContain('#join')

    // Two people open that link. The slower one has no phrase to be sent to.
    const [ida, slower] = [await device(), await device()]
    await slower.goto(link)
    await see(slower, 'Welcome')
    await joinBy(ida, link)
    await button(slower, 'Join with a passkey').click()
    await see(slower, 'has been used')
    await slower.goto(new URL(link).origin)
    await see(slower, 'you have no account yet')
  })

  it('says that a file and a list cannot be loaded without its own node and a quorum', async () => {
    await goTo(nora, 'Orders')
    const row = rowOf(nora, 'Screws')
    await button(row, 'Open terms').waitFor()
    // The client itself would wait for a minute.
    const soon = { timeout: 30_000 }
    await duringHalt(northPid, async () => {
      await button(row, 'Open terms').click()
      await row.getByText('This cannot be loaded now').waitFor(soon)
      await goTo(nora, 'Notices')
      await row.waitFor({ state: 'detached' })
      await nora.getByText('This cannot be loaded now').waitFor(soon)
      await picture(nora, 'cannot-load')
    })
    await rowOf(nora, 'Late').waitFor()
    expect(await nora.getByRole('alert').allInnerTexts()).toEqual([])
  })
})
