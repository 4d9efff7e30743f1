/** An operator in Paris uses the console of one of four validators, through Caddy with TLS. The tests build on each other. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { withOpen } from '../../../src/base/util/files.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { contractPaths } from '../../../src/config/index.ts'
import { adminRequest, type ConsoleLink } from '../../../src/operator/admin-api/index.ts'
import type { Member, Snapshot } from '../../../src/operator/web-console/index.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

const ENDLESS = 'with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n'
const CREATE = '"create table note(id integer primary key, text)"'
const DELETE = '"delete from note"'
/** It passes a dry run, and fails once a user has written the word. */
const PICKY = 'lambda ledger: ledger.db.execute("select 1 from note where text = \'poison\'").fetchone() and 1 / 0'

const CAN_RUN = HAS_BROWSER && findInPath('caddy') !== null && findInPath('python3') !== null
const cluster = await Cluster.create({ contract: 'echo.sh', config: { reads: 'on' } })
const [own, oslo, lisbon, vienna] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess]
const { page, errors } = CAN_RUN
  ? await openPage({ ignoreHTTPSErrors: true, timezoneId: 'Europe/Paris', viewport: { width: 1280, height: 800 } })
  : { page: undefined as unknown as Page, errors: [] }

const open = (name: string) => page.getByRole('link', { name }).click()
const button = (name: string) => page.getByRole('button', { name, exact: true })
const press = (name: string) => button(name).last().click()
const see = (words: string | RegExp) => page.getByText(words).first().waitFor()
const gone = (words: string) => page.getByText(words).first().waitFor({ state: 'detached' })
const succeed = async (...args: string[]) => expect(await callCli(args)).toMatchObject({ code: 0 })

async function startCaddy(upstream: string): Promise<string> {
  const site = `https://localhost:${await findFreePort()}`
  const home = join(cluster.dir, 'caddy')
  const options = [
    'admin off',
    'local_certs',
    'skip_install_trust',
    'auto_https disable_redirects',
    `default_bind ${HOST}`
  ]
  const proxy = `reverse_proxy ${upstream} {\nheader_up Host {upstream_hostport}\n}`
  mkdirSync(home)
  writeFileSync(join(home, 'Caddyfile'), `{\n${options.join('\n')}\n}\n${site} {\n${proxy}\n}\n`)
  const caddy = spawn('caddy', ['run'], { cwd: home, env: { PATH: process.env.PATH, HOME: home }, stdio: 'ignore' })
  const ended = once(caddy, 'exit')
  onCleanup(async () => void (caddy.kill('SIGKILL') && (await ended)))
  await cluster.waitUntil('Caddy', () => page.goto(site).catch(() => null))
  return site
}

/** Two other validators propose a program with these migrations, so that it lacks only this one's approval. */
async function propose(...migrations: string[]): Promise<void> {
  const project = join(cluster.dir, 'notes')
  if (!existsSync(project)) await succeed('init', project, '--template', 'python')
  const source = `import os
from hp_contract import serve

def handle(request, ledger):
    if request.text == "random":
        return os.urandom(8).hex()
    if request.text == "crash":
        raise ValueError("a bug")
    if request.text == "exit":
        os._exit(3)
    ledger.db.execute("insert into note(text) values (?)", (request.text,))

serve(handle, migrations=[${migrations.join(', ')}])
`
  writeFileSync(join(project, 'bin', 'contract.py'), source)
  const path = join(project, 'contract.json')
  // A slow machine must not exceed the template's budget.
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), budget: 25_000 }))
  await succeed('deploy', oslo.dir, lisbon.dir, project)
}

async function send(...texts: string[]): Promise<void> {
  const user = await HotPocketClient.connect(own.userUrl, { sign: true })
  await Promise.allSettled(texts.map((text) => user.request(text)))
  await user.close()
}

async function backUp(): Promise<string> {
  const answered = page.waitForResponse((response) => response.url().endsWith('/backup'))
  await press('Make a backup')
  await answered
  return /in (\S+\.hpb)/.exec(await page.getByText('The backup of ledger').innerText())?.[1] ?? ''
}

async function review(key: string, value: string): Promise<void> {
  await press(`Change ${key}`)
  await page.getByLabel('New value').fill(value)
  await press('Review')
}

if (CAN_RUN) {
  await cluster.startAll()
  for (const [name, { publicKey }] of Object.entries({ oslo, lisbon, vienna }))
    await succeed('peers', 'name', own.dir, publicKey, name)
  const link = new URL((await callJson<ConsoleLink>(['console', own.dir])).url)
  page.on('dialog', (dialog) => void dialog.accept())
  await page.goto(`${await startCaddy(link.host)}/${link.hash}`)
}

describe('the console', needs('Chromium, Caddy and Python', CAN_RUN), () => {
  it('shows healthy validators before it has seen a ledger', async () => {
    await page.getByRole('region', { name: 'Status' }).getByText('The network survives any 1 failure').waitFor()
    await expect.poll(() => page.getByRole('cell', { name: 'voting', exact: true }).count()).toBe(4)
  })

  it('tells an open review that others have finished the deploy', async () => {
    await propose(CREATE)
    await press('Review deploy')
    await succeed('deploy', vienna.dir, join(cluster.dir, 'notes'))
    await page.getByRole('dialog').getByText('it has come into force').waitFor()
    await press('Close')
  })

  it('opens with the verdict of status while requests fail', async () => {
    await send(...Array.from({ length: 60 }, () => 'crash'))
    const verdict = page.getByRole('region', { name: 'Status' })
    await verdict.getByText('Failing or delayed: requests.').waitFor()
    await see('ValueError: a bug')
    expect((await callCli(['status', own.dir])).stdout).toMatch(/^Failing or delayed: requests\./)
    const { y = 0, height = Infinity } = (await verdict.boundingBox()) ?? {}
    expect(y + height).toBeLessThan(800)
    expect(await verdict.innerText()).not.toContain('survives')
  })

  it('is not green while the requests of another node fail', async () => {
    for (let count = 0; count < 3; count++) await send('crash')
    await oslo.waitFor('the note', ({ conditions }) => conditions.some(({ code }) => code === 'requests-fail'))
    expect((await callCli(['status', oslo.dir])).stdout).not.toMatch(/^All is well/)
  })

  it('warns before an approval, and follows a change until it is withdrawn or in force', async () => {
    await open('Settings')
    await review('exectimeout', '20000')
    await see('budget of 25000 ms is not below')
    await press('Close')
    await review('threshold', '100')
    await see('the quorum would need every validator')
    expect((await adminRequest(own.dir, '/v1/config')).pending).toEqual([])
    await press('Approve')
    await see('Set threshold to 100: it needs 2 more approvals.')
    await press('Withdraw')
    await see('Set threshold to 100: it was withdrawn')
    await press('Dismiss')

    await succeed('config', 'set', oslo.dir, lisbon.dir, 'roundtime', '44000')
    await press('Review')
    await press('Approve')
    await see('Set roundtime to 44000: it has come into force.')
    await press('Dismiss')
  })

  it('keeps the backup from before a deploy, and lets no approval overtake it', async () => {
    await send('precious')
    await propose(CREATE, DELETE)
    await press('Review deploy')
    await see('make a backup first')
    await page.setViewportSize({ width: 1280, height: 400 })
    expect((await button('Approve deploy').boundingBox())?.y).toBeLessThan(380)
    await page.setViewportSize({ width: 1280, height: 800 })
    const { backups } = contractPaths(own.dir)
    writeFileSync(backups, 'no folder')
    await press('Make a backup')
    await see('No backup was made')
    expect(await button('Approve deploy').isDisabled()).toBe(true)
    rmSync(backups)
    const before = await backUp()
    await press('Approve deploy')
    await see(/Deploy program \w+: it has come into force/)
    await press('Dismiss')
    await open('Health')
    for (let count = 0; count < 4; count++) await backUp()
    await see(`${before} is kept, because it is the last from before the deploy`)
    expect([existsSync(before), readdirSync(backups).length]).toEqual([true, 4])
  })

  it('says why a deploy was undone', async () => {
    await open('Settings')
    await open('Health')
    const earlier = await backUp()
    await propose(CREATE, DELETE, PICKY)
    await press('Review deploy')
    // The backup of the view behind the dialog must not pass for this one.
    await page.getByRole('dialog').getByRole('button', { name: 'Make a backup' }).click()
    expect(await page.getByRole('dialog').getByText('The backup of ledger').innerText()).not.toContain(earlier)
    await see('The dry run passed')
    const refusal = { status: 409, json: { error: 'the data has changed' } }
    await page.route('**/deploys/approve', (route) => route.fulfill(refusal), { times: 1 })
    await press('Approve deploy')
    await see('the data has changed')
    await press('Run again')
    await gone('the data has changed')
    await see('The dry run passed')
    await send('poison')
    await press('Approve deploy')
    const followed = page.getByRole('region', { name: 'Your changes' })
    await followed.getByText('ZeroDivisionError').waitFor()
    const reason = /the deploy of program \w+ was undone, because .*/.exec((await callCli(['status', own.dir])).stdout)
    expect(await followed.innerText()).toContain(reason?.[0])
    await press('Dismiss')
    await open('Network')
    await see(`Last deploy: ${reason?.[0]}`)
  })

  it('shows no old rows as a new answer, cancels a query, and keeps its text', async () => {
    await open('Data')
    await see('poison')
    await send('two\nlines')
    await expect.poll(() => page.getByRole('cell').last().innerText()).toBe('two\nlines')
    const [download] = await Promise.all([page.waitForEvent('download'), press('Export CSV')])
    expect(download.suggestedFilename()).toMatch(/^note-[\d-]+\.csv$/)
    await press('SQL')
    const run = (sql: string) =>
      page
        .getByLabel('SQL statement')
        .fill(sql)
        .then(() => press('Run'))
    await run('select 6 * 7')
    await see(/^42$/)
    // The node runs two queries at once, so the last one succeeds in time only if these end there too.
    for (const _ of [1, 2]) {
      await run(ENDLESS)
      await see('The query is running')
      expect(await page.getByRole('cell').count()).toBe(0)
      await Promise.all([page.waitForEvent('requestfailed'), press('Cancel')])
      await see('Cancelled.')
    }
    await run('select 6 * 8')
    await see(/^48$/)
    await Promise.all([page.waitForEvent('download'), press('Export CSV')])
    await see('All rows are in')
    await run('select 6 * 8')
    await gone('All rows are in')
    await see(/^48$/)
    await page.getByLabel('Database').fill('other.db')
    await page.getByLabel('Database').blur()
    await gone('1 row, in the state')
    await open('Logs')
    await see('at most its last 300 lines')
    await open('Data')
    expect(await page.getByLabel('SQL statement').inputValue()).toBe('select 6 * 8')
  })

  it('recovers from a lost call, and finds a request by the time that it shows', async () => {
    await page.route('**/ledgers/requests', (route) => route.abort(), { times: 1 })
    await open('Requests')
    const row = page.getByRole('row', { name: 'precious' })
    const time = await row.getByRole('cell').first().innerText()
    await page.route('**/ledgers/requests', (route) => route.abort(), { times: 1 })
    await send('later')
    await button('later').waitFor()
    await page.getByLabel('Search requests').fill(time)
    await press('Search')
    await button('later').waitFor({ state: 'detached' })
    await row.waitFor()
    await page.getByLabel('Search requests').fill('')
    await press('Search')
  })

  it('pages through the requests, and denies none while ledgers are awaited', async () => {
    await press('Show older requests')
    await expect.poll(() => button('crash').count()).toBe(63)
    await send('newest')
    await button('newest').waitFor()
    expect(await button('crash').count()).toBe(63)
    const json = { requests: [], next: null, awaitedBefore: 7 }
    await page.route('**/ledgers/requests', (route) => route.fulfill({ json }))
    await page.getByLabel('Search requests').fill('unheard of')
    await press('Search')
    await see('The list lacks the ledgers before 7')
    expect(await page.getByText('no such request').count()).toBe(0)
    await page.unroute('**/ledgers/requests')
    await page.getByLabel('Search requests').fill('')
    await press('Search')
  })

  it('names the cause of a request whose results differed', async () => {
    await send('random')
    const { lastDifference } = await own.waitFor('the report', (status) => status.lastDifference !== null)
    await press('random')
    await see('The validators got different results for ledger')
    await see(lastDifference?.lines[0] as string)
    await press('Close')
  })

  it('names the exit code of a request that has ended the program', async () => {
    await send('exit')
    await page.getByRole('row', { name: 'crashed the program' }).getByRole('button', { name: 'exit' }).click()
    await page.getByRole('dialog').getByText('exit code 3').waitFor()
    await press('Close')
  })

  it('counts no frozen validator as voting', async () => {
    await open('Network')
    for (const { pid } of [oslo, lisbon]) process.kill(pid, 'SIGSTOP')
    try {
      await page.locator('.figures').getByText('2 of 4').waitFor()
      await page.locator('h1 .badge.bad').waitFor({ timeout: 120_000 })
    } finally {
      for (const { pid } of [oslo, lisbon]) process.kill(pid, 'SIGCONT')
    }
    await cluster.waitUntilReady()
  })

  it('shows a ban, and fits a phone', async () => {
    await open('Network')
    await press('vienna')
    await press('Ban for a day')
    await see('is banned for a day')
    await press('Close')
    await page
      .getByRole('row', { name: 'vienna' })
      .getByText(/^banned until \d{4}-/)
      .waitFor()
    await page.getByLabel('host:port or multiaddr').fill(`${HOST}:${vienna.ports.peerport}`)
    await press('Connect')
    await see('this node has banned that peer')
    await press('Dismiss')
    await gone('cannot connect to')
    await succeed('peers', 'unban', own.dir, vienna.publicKey)
    await page.setViewportSize({ width: 360, height: 700 })
    await open('Settings')
    for (const each of [page.getByRole('link', { name: 'Settings' }), button('Change roundtime')]) {
      const { x = 0, width = Infinity } = (await each.boundingBox()) ?? {}
      expect(x + width).toBeLessThanOrEqual(360)
    }
    await page.setViewportSize({ width: 1280, height: 800 })
  })

  it('draws a map whose long labels neither overlap nor leave it', async () => {
    await open('Network')
    let count = 0
    await page.route('**/api/snapshot', async (route) => {
      const json: Snapshot = await (await route.fetch()).json()
      const { members } = json.overview
      for (let index = members.length; index < count; index++) {
        const publicKey = String(index).repeat(64)
        members.push({ ...(members[0] as Member), publicKey, isSelf: false })
        Object.assign(json.details?.names ?? {}, { [publicKey]: `frankfurt-am-main (${publicKey.slice(0, 16)})` })
      }
      await route.fulfill({ json })
    })
    for (count of [5, 7, 9]) {
      await expect.poll(() => page.locator('.map circle').count()).toBe(count)
      const [map, ...labels] = await page
        .locator('.map, .map g text:first-of-type')
        .evaluateAll((all) => all.map((each) => each.getBoundingClientRect().toJSON() as DOMRect))
      const touches = (a: DOMRect, b: DOMRect) =>
        a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
      expect(labels).toHaveLength(count)
      expect(labels.filter((a) => labels.some((b) => a !== b && touches(a, b)))).toEqual([])
      expect(labels.filter(({ left, right }) => left < (map?.left ?? 0) || right > (map?.right ?? 0))).toEqual([])
    }
    await page.unrouteAll({ behavior: 'wait' })
  })

  it('has the verdict of doctor, also after a change of tabs', async () => {
    const { journal } = contractPaths(own.dir)
    await withOpen(openFile(journal, 'r+'), (file) => file.write('damage', 1000))
    for (const _ of [1, 2]) {
      await open('Logs')
      await open('Health')
      await see('1 problem: journal')
    }
    expect((await callCli(['doctor', own.dir])).stderr).toContain('1 problem: journal')
  })

  it('takes the data off the screen at a sign-out while the node is away', async () => {
    await open('Requests')
    await see('precious')
    await page.evaluate(`Object.defineProperty(document, 'visibilityState', { value: 'hidden' }); null`)
    await own.stop()
    await see('This view is out of date')
    await expect.poll(() => page.title()).toContain('offline')
    await press('Sign out')
    await see('could not be told')
    expect(await page.locator('body').innerText()).not.toContain('precious')
    expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([])
  })
})
