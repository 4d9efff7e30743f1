import type { WebSocketRoute } from 'playwright-core'
import { expect, it, onTestFinished } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { openPage } from '../../helpers/browser.ts'
import { OPTIONS, startReader } from '../../helpers/web-guide.ts'
import { joinBy, linkIn, newDevice, see, waitForServed } from '../../helpers/web-page.ts'

const AWAY = 'Your own server is unavailable'
const STALE = 'may be out of date'

/** Two addresses of one node stand in for the page's own node and another firm's, which raises one price. */
it("the template's page fails over, shows no false price, returns, and opens in an outage", OPTIONS, async () => {
  const { base, followTo, type, path } = await startReader()
  const link = linkIn(await followTo(/North$/, /^npm test/))
  await type(`hp-p2p dev --nodes 2 --base-port ${base}`, 'The page is at')
  await waitForServed(base, 'Notices')
  const { fullNetworkId: network } = await adminRequest(path('.devnet/node1'), '/v1/id')
  const faults: string[] = []
  const page = await newDevice((await openPage()).page.context().browser()!, faults)
  // A page under `dev` knows neither its network nor other nodes.
  const deployed = JSON.stringify({ network, addresses: { South: `http://localhost:${base}/v1/` } })
  await page.addInitScript(`{
    const { parse } = JSON
    JSON.parse = (text, ...rest) => /"isTrial"/.test(text) ? { ...parse(text), ...${deployed} } : parse(text, ...rest)
  }`)
  const own = { isUp: true, sockets: [] as WebSocketRoute[] }
  await page.routeWebSocket(/./, (socket) => {
    if (socket.url().endsWith('/v1/')) {
      const raise = (bytes: Buffer) => Buffer.from(bytes.toString('latin1').replaceAll('EUR 100', 'EUR 900'), 'latin1')
      socket.connectToServer().onMessage((data) => socket.send(typeof data === 'string' ? data : raise(data)))
    } else if (own.isUp) own.sockets.push(socket, socket.connectToServer())
    else void socket.close()
  })
  const submit = page.getByRole('button', { name: 'Post', exact: true })
  const post = async (title: string) => {
    await submit.click({ trial: true })
    await page.getByLabel('Title').fill(title)
    await page.getByLabel('Text').fill('A price')
    await submit.click()
  }
  await joinBy(page, link, 'Nora')

  own.isUp = false
  for (const socket of own.sockets) await socket.close()
  await see(page, AWAY)
  await post('EUR 50')
  await page.getByRole('heading', { name: 'EUR 50' }).waitFor()
  await post('EUR 100')
  await see(page, STALE)
  expect(await page.locator('body').innerText()).not.toContain('EUR 900')

  own.isUp = true
  await page.getByRole('heading', { name: 'EUR 100' }).waitFor()
  await page.getByText(new RegExp(`${AWAY}|${STALE}`)).waitFor({ state: 'detached' })

  const pid = (await readNodePid(path('.devnet/node2'))) ?? expect.fail('the second node does not run')
  process.kill(pid, 'SIGSTOP')
  onTestFinished(() => void process.kill(pid, 'SIGCONT'))
  const findCutOff = async () => (await adminRequest(path('.devnet/node1'), '/v1/status')).cutOff
  await expect.poll(findCutOff, { timeout: 180_000, interval: 1000 }).toBeDefined()
  await page.reload()
  await page.getByRole('heading', { name: 'EUR 100' }).waitFor()
  expect(await page.locator('body').innerText()).toContain(STALE)
  process.kill(pid, 'SIGCONT')
  await page.getByText(STALE).waitFor({ state: 'detached' })
  // Under `dev`, the browser keeps no page.
  expect(await page.evaluate('Promise.all([navigator.serviceWorker.getRegistrations(), caches.keys()])')).toEqual([
    [],
    []
  ])
  expect(faults).toEqual([])
})
