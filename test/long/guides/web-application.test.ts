import { writeFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { openPage } from '../../helpers/browser.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'
import { NETWORK_ID, OPTIONS, startReader } from '../../helpers/web-guide.ts'
import {
  addTasks,
  addValidators,
  attach,
  bold,
  button,
  click,
  confirm,
  download,
  duringHalt,
  filesWith,
  find,
  goTo,
  ITEM,
  invite,
  joinBy,
  linkIn,
  linksIn,
  newDevice,
  order,
  readPhrase,
  replaceKey,
  SECRET,
  see,
  signInByPhrase,
  TERMS,
  takeLink,
  tryBackOffice,
  tryTasks,
  waitForServed
} from '../../helpers/web-page.ts'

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
  const phrase = await readPhrase(old)
  await old.getByLabel('I have written down').check()
  await click(old, 'Sign out')
  await signInByPhrase(old, phrase)
  await see(old, 'Cleo (North)')
  expect(await old.getByRole('link', { name: 'Members' }).count()).toBe(0)
  await fresh.goto(link)
  await see(fresh, 'This link has been used')

  await goTo(admin, 'Members')
  await click(admin, `${bold('Manage')} Cleo`)
  await confirm(admin, 'New link')
  await joinBy(fresh, await takeLink(admin))
  await see(old, 'Your access has ended')
  await see(fresh, 'cannot open the terms yet')
  await goTo(fresh, 'Account')
  await fresh.getByRole('heading', { name: 'Cleo' }).waitFor()
}

/** The user is impatient, and reloads. */
async function tryHalt(page: Page, pid: number): Promise<void> {
  await duringHalt(pid, async () => {
    await order(page, 'Springs')
    await see(page, 'its outcome will show here')
    expect(await button(page, 'Order').isDisabled()).toBe(true)
    await page.reload()
    await see(page, 'Waiting for the network')
    await order(page, 'Springs')
    await see(page, 'Please wait until')
  })
  await see(page, 'Order "Springs": This has been carried out')
  await order(page, 'Last')
  await page.getByRole('heading', { name: 'Last' }).waitFor()
  expect(await page.getByRole('heading', { name: 'Springs' }).count()).toBe(1)
  const hasTicket = () => page.evaluate(() => Object.keys(localStorage).join().includes('ticket'))
  await waitUntil('no ticket', async () => !(await hasTicket()))
  async function reloadWhileWaiting(): Promise<void> {
    await see(page, 'Waiting for the network')
    await waitUntil('a ticket', hasTicket)
    await page.reload()
  }

  // Attaching first asks for the readers, and the reload ends it there.
  const last = page.getByRole('article').filter({ hasText: 'Last' })
  await duringHalt(pid, () => attach(last).then(reloadWhileWaiting))
  await see(page, 'later steps may not have run')
  expect(await page.getByText('has been carried out').count()).toBe(0)
  await attach(last)
  await button(last, 'Open terms').waitFor()
  await waitUntil('no ticket', async () => !(await hasTicket()))

  // The page that has asked for a new key is gone when the old one ends.
  await goTo(page, 'Account')
  let phrase = ''
  await duringHalt(pid, async () => {
    phrase = await replaceKey(page, 'New phrase only')
    await reloadWhileWaiting()
  })
  await page.getByLabel('I have written down').waitFor()
  await page.getByText('Show my recovery phrase').click()
  expect(await readPhrase(page)).toBe(phrase)
}

describe('the page "Build a web application"', () => {
  it('works as printed', OPTIONS, async () => {
    const reader = await startReader()
    const { known, base, followTo, path, origins } = reader
    await followTo(/^npm test$/)
    const trialLinks = [linkIn(await followTo(/North$/)), linkIn(await followTo(/South/))] as const
    const dev = await followTo(/^hp-p2p dev$/)
    const browser = (await openPage()).page.context().browser()!
    const faults: string[] = []
    const device = (hasPrf = true) => newDevice(browser, faults, hasPrf)
    const [north, south, cleo, old] = [await device(), await device(), await device(), await device(false)]

    // The template's own page works before any edit: at the address that `dev` prints, and on Vite's server.
    for (const port of [base, base + 10]) await waitForServed(port, 'Notices')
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
    addTasks(reader)
    const options = { timeoutMs: 4 * PATIENCE_MS, describe: dev }
    await waitUntil('the new program', () => dev().includes('the new program runs'), options)
    for (const page of [north, south]) {
      await waitForServed(new URL(page.url()).port, 'addTask')
      await page.reload()
    }
    await order(north, ' ')
    await see(north, 'Item must not be blank')
    await order(north, ITEM)
    await south.getByRole('heading', { name: ITEM }).waitFor()
    await attach(north)
    expect((await download(south, 'Open terms')).equals(TERMS)).toBe(true)
    await confirm(south, 'Approve')
    await confirm(south, 'Invoice')
    await see(north, 'North buys from South: invoiced')
    expect(filesWith('age-encryption.org/v1', path('.devnet/node2/state'))).not.toBe('')
    expect(filesWith(SECRET, path('.devnet'))).toBe('')
    // A link's first half is its secret.
    expect(filesWith(find(/=(\w{64})/, trialLinks[0]), path('.'))).toBe('')
    expect(await south.getByRole('alert').allInnerTexts()).toEqual([])
    await tryTasks(north, await device())
    await tryLostDevice(north, old, await device())

    writeFileSync(path('order-1.json'), await download(north, 'Receipt'))
    known.id = find(NETWORK_ID, (await followTo(/^hp-p2p status/))())
    await followTo(/^hp-p2p verify/)
    for (const page of browser.contexts().flatMap((context) => context.pages())) await page.goto('about:blank')
    await reader.pressCtrlC()
    await followTo(/^npm test$/)

    await followTo(/^hp-p2p run/)
    const ports = await addValidators(reader)
    const id = find(NETWORK_ID, (await reader.type('hp-p2p status ../node'))())
    const links = linksIn(await followTo(/^npm run deployment/))
    known.hash = find(/program (\w{64})/, (await followTo(/^hp-p2p deploy/))())
    // Another operator can read what has changed, also in the page.
    const review = (await reader.type('hp-p2p deploy node <hash> --dry-run --no-try', '', 'south'))()
    expect(review).toMatch(new RegExp(`^=== bin/hp-public/index.html$[^]*^\\+.*${id}`, 'm'))
    await followTo(/--wait$/)
    for (const port of ports) await waitForServed(port, id, '/')
    await joinBy(north, links[0]!, 'Nora')
    await joinBy(south, links[1]!, 'Sam')

    // Cleo joins at North's node, which then dies. She signs in at the kept page, and opens the terms.
    await joinBy(cleo, await invite(north, 'Cleo', 'editor'))
    await order(north, 'Washers')
    await attach(north)
    await button(north, 'Open terms').waitFor()
    await tryBackOffice(reader, north, south)
    const pidOf = async (dir: string) => (await readNodePid(path(dir))) ?? expect.fail(`${dir} has no process`)
    process.kill(await pidOf('../node'), 'SIGKILL')
    await cleo.evaluate('localStorage.clear()')
    await cleo.goto(origins[0]!)
    await click(cleo, 'North')
    await button(cleo, 'Sign in with a passkey').click()
    expect((await download(cleo, 'Open terms')).equals(TERMS)).toBe(true)
    expect(await cleo.locator('body').innerText()).not.toMatch(/[0-9a-f]{8}/)
    // A page that was open goes on by itself.
    await confirm(south, 'Invoice')
    await see(north, 'invoiced')
    await see(north, 'Your own server is unavailable')

    await tryHalt(cleo, await pidOf('../west/node'))
    expect([reader.steps, faults]).toEqual([[], []])
  })
})
