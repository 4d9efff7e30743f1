import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { hasTool } from '../../../src/cli/project/tools.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { needs } from '../../helpers/needs.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'
import { warningsOf } from '../../helpers/warnings.ts'
import { startReader } from '../../helpers/web-guide.ts'
import { filesWith, find } from '../../helpers/web-page.ts'

const tools = await Promise.all(['curl', 'jq', 'python3', 'bwrap'].map(hasTool))
const OPTIONS = { timeout: 900_000, ...needs('curl, jq, python3 and bubblewrap', !tools.includes(false)) }
const read = (page: string) => readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8')

it('the page "Integrations" works as printed', OPTIONS, async () => {
  const { steps, known, followTo, type, base } = await startReader(read('docs/integrations.md'))
  known.token = find(/(hpt_\w+)/, (await followTo(/integration add .* erp/))())
  await followTo(/^export/)
  const upload = steps.find((step) => 'command' in step && step.command.includes(' -T '))!
  await followTo(/ -T /)
  steps.unshift(upload)
  await followTo(/ -T /)
  const list = `curl -H "Authorization: Bearer $TOKEN" 'http://127.0.0.1:${base}/v1/read?message=list'`
  await type(list, '[{"title":"March"},{"title":"April","bytes":15}]')

  known.secret = find(/(whsec_\S+)/, (await followTo(/--webhook/))())
  await followTo(/receiver\.py$/)
  const received = await followTo(/^SECRET=/)
  await followTo(/integration renew/)
  await type(`${list} --write-out '%{http_code}'`, '401')
  await followTo(/integration remove/)
  expect([steps, received().match(/^evt_/gm)]).toEqual([[], ['evt_']])
})

it('the example rate needs three of four firms, and no network in the sandbox', OPTIONS, async () => {
  const { steps, followTo, path, base } = await startReader(read('examples/rate/README.md'))
  const service = await followTo(/^node service/)
  const dev = await followTo(/^hp-p2p dev/)
  await followTo(/^jq/)
  const askRate = async () => {
    const response = await fetch(`http://127.0.0.1:${base}/v1/read?message=rate`)
    return (await response.json()) as { rate: number | null; time: number | null }
  }
  async function nextRate(): Promise<number | null> {
    const now = Date.now() / 1000
    const options = { timeoutMs: 180_000 + PATIENCE_MS, everyMs: 1000, describe: () => service() + dev() }
    await waitUntil('a new rate', async () => ((await askRate()).time ?? 0) > now, options)
    return (await askRate()).rate
  }

  // The fourth firm quotes 99.
  expect([1.09, 1.1]).toContain(await nextRate())
  await followTo(/^curl/)
  expect(steps).toEqual([])
  const config = JSON.parse(readFileSync(path('.devnet/node1/cfg/hp.cfg'), 'utf8'))
  expect(config.sandboxnetwork).not.toBe('host')
  expect(warningsOf(await adminRequest(path('.devnet/node1'), '/v1/status')).join()).not.toContain('sandbox')
  await waitUntil('all four calls', () => new Set(service().match(/^\/\d: \d/gm)).size === 4, { describe: service })
  expect(filesWith('key-of-firm-2', path('.devnet')).trim()).toBe(path('.devnet/node2/cfg/integrations.json'))

  // That leaves the quotes 1.08, 1.1 and 99.
  const pid = (await readNodePid(path('.devnet/node2'))) ?? expect.fail('the second node does not run')
  process.kill(pid, 'SIGSTOP')
  expect(await nextRate().finally(() => process.kill(pid, 'SIGCONT'))).toBe(1.1)
})

it(
  'the example payments goes on after a declined card, and charges once although its node is killed',
  OPTIONS,
  async () => {
    const { steps, known, followTo, path, base } = await startReader(read('examples/payments/README.md'))
    const services = await followTo(/^node service/)
    const dev = await followTo(/^hp-p2p dev/)
    const options = { timeoutMs: 120_000 + PATIENCE_MS, everyMs: 500, describe: () => services() + dev() }
    const ask = async (port: number, message: string, headers = {}) =>
      (await fetch(`http://127.0.0.1:${port}/v1/read?message=${message}`, { headers })).text()
    const reads = (port: number, message: string, text: string) => {
      const asShop = { Authorization: `Bearer ${known.token}` }
      return waitUntil(`${message}: ${text}`, async () => (await ask(port, message, asShop)).includes(text), options)
    }
    known.token = find(/(hpt_\w+)/, (await followTo(/add .* shop/))())
    await followTo(/keys.txt$/)
    await reads(base, 'charge x', 'PAYMENT_METHOD')
    await followTo(/pm_card_visa/)
    await reads(base, 'order 2', '"announced":true')
    expect(await ask(base, 'order 2')).toContain('only the integrations')
    await followTo(/pm_card_slow/)
    await waitUntil('the slow payment', () => services().includes('charged order 3'), options)
    // The first node hands the webhook over if it falls behind for a moment.
    const { webhooks = [] } = await adminRequest(path('.devnet/node1'), '/v1/status')
    const [caller, otherPort] = webhooks.some(({ name, isStandby }) => name === 'pay' && isStandby)
      ? ['node2', base]
      : ['node1', base + 10]
    process.kill((await readNodePid(path(`.devnet/${caller}`))) ?? expect.fail(`${caller} does not run`), 'SIGKILL')
    await reads(otherPort, 'order 3', '"paid"')
    expect(steps).toEqual([])
    expect(services().match(/\w+ order \d/g)).toEqual(['declined order 1', 'charged order 2', 'charged order 3'])
    expect(services().match(/Order [12] .*/g)).toEqual(['Order 1 is declined', 'Order 2 is paid'])
    expect(services()).toContain('recognised the key evt_')
  }
)
