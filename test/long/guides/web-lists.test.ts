import { readFileSync, writeFileSync } from 'node:fs'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { fold } from '../../../src/sdk/node/lists/fold.ts'
import { openPage } from '../../helpers/browser.ts'
import { startFront } from '../../helpers/front.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'
import { OPTIONS, startReader } from '../../helpers/web-guide.ts'
import {
  button,
  click,
  confirm,
  goTo,
  joinBy,
  linkIn,
  newDevice,
  order,
  see,
  waitForServed
} from '../../helpers/web-page.ts'

const CALLS = `import * as v from 'valibot'
import { call } from './calls.ts'
import { announce, Paging, selectPage } from './lists.ts'
import { membersWith } from './members.ts'
import type { Order } from './orders.ts'
const ITEMS = ['Zeiss lenses', 'Ärztekittel', 'acme bolts', 'Ёлка']
const calls = {
  import: call(v.number(), (count, ledger) => {
    const insert = ledger.db.prepare<Order>("INSERT INTO orders VALUES (NULL, 'North', 'South', ?, 'invoiced', ?) RETURNING *")
    for (let at = 1; at <= count; at++)
      announce(ledger, membersWith(ledger, 'viewer'), 'orders/imported', insert.get(ITEMS[at % 4] + ' ' + at, Math.floor(ledger.time) + DAY)!)
  }),
  multiples: call(v.intersect([Paging, v.object({ of: v.number() })]), (page, ledger) =>
    selectPage<Order>(ledger, page, 'SELECT * FROM orders WHERE id % ? = 0', page.of)),`

const PAGES = `import { api } from './actions.ts'
import { useList } from './live.ts'
import { Form } from './parts.tsx'
function Import() {
  const { rows } = useList('multiples', { input: { of: 4999 }, sort: ['fold(item)'], rereadOn: ['orders/*'] })
  return <><Form button="Import" run={() => api.request('import', 20_000)} />{rows?.map(({ id, item }) => <h2 key={id}>{item}</h2>)}</>
}
startApp({ Orders, Notices, Import })`

const NIGHTLY_TEST = `import assert from 'node:assert/strict'
import { startWith } from './testing.ts'
const { network, as } = await startWith({ nora: ['North', 'editor'] })
await as('nora').request('import', 1700)
const count = async (status: string) => (await as('nora').read('orders', { where: { status } })).length
while ((await count('overdue')) === 0) await network.advanceToJob('nightly')
for (let second = 0; second < 5; second++) await network.advance(1)
assert.equal(await count('invoiced'), 0)`

it("the guide's orders can be imported, searched and linked, and never look current offline", OPTIONS, async () => {
  const { base, followTo, path, type } = await startReader()
  const wifi = await startFront(base)
  const northLink = linkIn(await followTo(/North$/, /^npm test/)).replace(`:${base}`, `:${wifi.port}`)
  const southLink = linkIn(await followTo(/South/)).replace(`:${base + 10}`, `:${base}`)
  await followTo(/main\.tsx$/, /^hp-p2p dev/)
  const edit = (name: string, old: RegExp, text: string) =>
    writeFileSync(path(name), readFileSync(path(name), 'utf8').replace(old, text))
  edit('src/contract.ts', /const calls = {/, CALLS)
  edit('web/main.tsx', /^startApp.*/m, PAGES)
  // A slow machine must not fail the import.
  edit('contract.json', /"budget": \d+/, '"budget": 15000')
  writeFileSync(path('src/nightly.test.ts'), NIGHTLY_TEST)
  await type('npm test')
  await type(`hp-p2p dev --nodes 1 --base-port ${base}`, `…http://127.0.0.1:${base}…`)
  await waitForServed(base, 'multiples')
  const browser = (await openPage()).page.context().browser()!
  const faults: string[] = []
  const [north, south] = [await newDevice(browser, faults), await newDevice(browser, faults)]
  await joinBy(north, northLink, 'Nora')
  await joinBy(south, southLink, 'Sam')
  const shows = (items: string[], page = north) =>
    expect.poll(() => page.locator('h2').allInnerTexts(), { timeout: 2 * PATIENCE_MS }).toEqual(items)

  await goTo(south, 'Import')
  await click(south, 'Import')
  await shows(['acme bolts 9998', 'Ärztekittel 14997', 'Zeiss lenses 19996', 'Ёлка 4999'], south)
  await see(north, 'Zeiss lenses 20000')

  await north.evaluate(`new MutationObserver(() => (window.wasEmpty ||= !document.querySelector('h2')))
    .observe(document.body, { childList: true, subtree: true })`)
  const search = north.getByLabel('Search')
  await search.pressSequentially('ARZTEKITTEL 1234', { delay: 60 })
  await shows(['Ärztekittel 12349', 'Ärztekittel 12345', 'Ärztekittel 12341'])
  await search.fill('елка 19999')
  await shows(['Ёлка 19999'])
  expect(await north.evaluate('window.wasEmpty')).toBe(false)
  await search.fill('%')
  await see(north, 'No order was found')
  await goTo(south, 'Orders')
  for (const item of ['Acme', '100% wool']) {
    await order(south, item)
    await south.getByRole('heading', { name: item, exact: true }).waitFor()
    await south.getByRole('button', { name: 'Order', disabled: false }).waitFor()
  }
  await shows(['100% wool'])

  const notice = north.getByRole('status').getByText('may be out of date')
  wifi.down()
  await order(south, '5% steel')
  await notice.waitFor()
  await shows(['100% wool'])
  await wifi.up()
  await notice.waitFor({ state: 'detached' })
  await shows(['5% steel', '100% wool'])

  await goTo(north, '100% wool')
  await north.waitForURL(/#Orders\/20002$/)
  await north.reload()
  await shows(['100% wool'])
  await confirm(north, 'Approve')
  await see(north, 'South buys from North: approved')
  await north.evaluate('localStorage.clear()')
  await north.reload()
  await button(north, 'Sign in with a passkey').click()
  await shows(['100% wool'])
  await north.evaluate("location.hash = '#Orders/x'")
  await see(north, 'No order was found')
  await north.evaluate("location.hash = '#Orders/%'")
  await see(north, '5% steel')
  expect([await north.getByRole('alert').allInnerTexts(), faults]).toEqual([[], []])
  wifi.silence()
  await notice.waitFor()

  const entryPoints = [`${PACKAGE_DIR}/src/sdk/node/lists/fold.ts`]
  const [script] = buildSync({ entryPoints, bundle: true, write: false, globalName: 'shared' }).outputFiles
  const all = Array.from({ length: 0x10000 }, (_, code) => String.fromCharCode(code))
    .join(' ')
    .replace(/\p{Surrogate}/gu, '')
  expect((await south.evaluate(`${script?.text}; shared.fold(${JSON.stringify(all)})`)) === fold(all)).toBe(true)
})
