import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { openPage } from '../../helpers/browser.ts'
import { startFront } from '../../helpers/front.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { OPTIONS, type Reader, startReader } from '../../helpers/web-guide.ts'
import {
  attach,
  bold,
  button,
  click,
  download,
  filesWith,
  find,
  goTo,
  ITEM,
  joinBy,
  linkIn,
  linksIn,
  newDevice,
  order,
  readPhrase,
  replaceKey,
  see,
  signInByPhrase,
  TERMS,
  tryBackOffice,
  waitForServed
} from '../../helpers/web-page.ts'

const DEPLOY = 'hp-p2p deploy ../node . --wait'

/** The administrator has no colleague who could send a new link. */
async function tryOwnKey(page: Page): Promise<void> {
  await goTo(page, 'Write down your recovery phrase')
  await page.getByText('Show my recovery phrase').click()
  const oldPhrase = await readPhrase(page)
  await click(page, 'Sign out')
  await button(page, 'Sign in with a passkey').click()
  await goTo(page, bold('Account'))
  const [phrase] = await Promise.all([replaceKey(page, bold('New passkey')), page.waitForEvent('load')])
  await click(page, 'Sign out')
  await signInByPhrase(page, oldPhrase)
  await see(page, 'This key was replaced')
  // So does a provider that gives another output on another device.
  await page.evaluate(`navigator.credentials.get = async () => ({
    getClientExtensionResults: () => ({ prf: { results: { first: new Uint8Array(32).fill(7) } } })
  }); null`)
  await button(page, 'Sign in with a passkey').click()
  await see(page, 'Some passkeys give another key on another device')
  await signInByPhrase(page, phrase)
  await page.getByRole('link', { name: 'Members' }).waitFor()
}

async function recover({ type, pressCtrlC, path }: Reader): Promise<void> {
  await pressCtrlC(/^hp-p2p run/)
  await type('hp-p2p rekey ../node --force')
  const command = `hp-p2p recover ../node --unl ${JSON.parse(readFileSync(path('../node/cfg/hp.cfg'), 'utf8')).pubkey}`
  let plan = (await type(`${command} || true`))()
  // A stop does not wait for an execution that owes no answer, and such ledgers close each second after a deploy.
  if (plan.includes('has not been executed')) {
    // With its new key, the node closes no further ledger. The open page must not see this run.
    await type('HP_P2P_CFG_PUBPORT=null hp-p2p run ../node', 'the node runs as observer')
    await waitUntil('the last execution', async () => {
      const { seq, lastExecution } = await adminRequest(path('../node'), '/v1/status')
      return lastExecution?.seq === seq
    })
    await pressCtrlC(/hp-p2p run/)
    await type('rm ../node/hist/environment')
    plan = (await type(command))()
  }
  await type(`${command} --accept ${find(/recovery +(\w{64})/, plan)}`)
  await type('hp-p2p run ../node', 'the node runs as validator')
}

/** The real node runs meanwhile. A build that read deployment.json would fail. */
async function tryDevelopment({ type, path, base }: Reader, page: Page, trialLink: string): Promise<void> {
  writeFileSync(path('deployment.json'), 'damaged')
  const host = `localhost:${base + 20}`
  await type(`hp-p2p dev --nodes 1 --base-port ${base + 20}`, 'The page is at')
  await waitForServed(base + 20, 'trial-', '/')
  await page.goto('about:blank')
  const hosts = new Set<string>()
  page.on('websocket', (socket) => hosts.add(new URL(socket.url()).host))
  await joinBy(page, `http://${host}/${new URL(trialLink).hash}`, 'Developer')
  expect([...hosts]).toEqual([host])
  expect(filesWith('orders.localhost', path('.devnet'))).toBe('')
}

it("the web guide's application is deployed, changed and recovered, apart from its development", OPTIONS, async () => {
  const reader = await startReader()
  const { base, origins, followTo, type, path } = reader
  const trialLink = linkIn(await followTo(/North$/, /^npm test/))
  await followTo(/^hp-p2p new/, /South|^hp-p2p (dev|status|verify)/)
  await followTo(/^hp-p2p run/)
  await type(`! ${DEPLOY}`, 'deployment.json lists no organization…')
  const [northLink = '', southLink = ''] = linksIn(await followTo(/^npm run deployment/))
  const browser = (await openPage()).page.context().browser()!
  const faults: string[] = []
  const [north, south] = [await newDevice(browser, faults), await newDevice(browser, faults)]

  // A link that is opened too early must not make a passkey by the settings of the old page.
  await waitForServed(base, 'settings', '/')
  await north.goto(northLink)
  await see(north, 'not open yet')
  // The deploy also brings a library, whose lines must not bury the author's in the review.
  appendFileSync(path('web/main.tsx'), "import * as library from 'valibot'\nObject.assign(window, { library })\n")
  await type('hp-p2p deploy ../node . --dry-run --no-try', '== web/main.tsx\n+Object.assign(window, { library')
  await type(DEPLOY)
  await joinBy(north, northLink, 'Nora')
  const { fullNetworkId } = await adminRequest(path('../node'), '/v1/id')
  expect(await north.locator('#settings').textContent()).toContain(`"network": "${fullNetworkId}"`)
  // A link's second half is its public key.
  expect(filesWith(northLink.slice(-64), path('../node'))).not.toBe('')
  expect(filesWith(trialLink.slice(-64), path('../node'))).toBe('')

  // North's node stands in for South's. An invitation that is opened at another address moves to its own.
  await startFront(base, base + 10)
  await joinBy(south, `${origins[0]}/${new URL(southLink).hash}`, 'Sam')
  expect(south.url()).toBe(`${origins[1]}/`)
  await order(north, ITEM)
  await attach(north)
  expect((await download(south, 'Open terms')).equals(TERMS)).toBe(true)
  await type("hp-p2p requests ../node --search 'attach 1'", 'attach 1 [upload … begins\nattach 1 [upload … ends]')
  await tryBackOffice(reader, north, south)
  await tryOwnKey(north)

  await type('npm run deployment -- remove South')
  await type(DEPLOY)
  await order(north, 'From an old page')
  await north.getByRole('alert').getByText('has been updated').waitFor()
  await south.reload()
  await see(south, 'Your access has ended')
  await south.close()

  await recover(reader)
  await see(north, 'The network was recovered')
  await click(north, 'Reload')
  await north.getByRole('alert').getByText('The network was recovered').waitFor()
  await type(DEPLOY)
  await order(north, 'Nuts')
  await north.getByRole('heading', { name: 'Nuts' }).waitFor()
  await north.getByRole('button', { name: 'Order', disabled: false }).waitFor()
  expect(await north.getByRole('heading', { level: 2 }).allInnerTexts()).toEqual(['Nuts', 'Rivets', ITEM])
  expect(await north.getByRole('alert').allInnerTexts()).toEqual([])
  // North's only key was replaced, and South is gone.
  await see(north, 'Nobody at North or South can open the terms.')

  await tryDevelopment(reader, north, trialLink)
  expect(faults).toEqual([])
})
