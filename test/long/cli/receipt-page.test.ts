import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callJson } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { startCounters } from '../../helpers/counter-cluster.ts'
import { needs } from '../../helpers/needs.ts'

it('an auditor checks receipts in a browser that is offline', needs('Chromium', HAS_BROWSER), async () => {
  const cluster = await startCounters({ nodes: 1 })
  const node = cluster.node(0)
  const id = (await callJson<NodeStatus>(['status', node.dir])).fullNetworkId ?? ''
  const receiptOf = async (request: string) => {
    const path = join(cluster.dir, 'receipt.json')
    await runCli(['client', node.userUrl, '--request', request, '--receipt', path, '--timeout', '100'])
    return await readFile(path, 'utf8')
  }
  const [answered, refused] = [await receiptOf('add'), await receiptOf(`<img src=x>\u202e${'\n'.repeat(99)}end`)]
  await cluster.stopAll()

  const file = join(cluster.dir, 'check-receipt.html')
  await writeFile(file, (await runCli(['verify', '--page'])).stdout)
  const { page, errors } = await openPage({ offline: true })
  await page.goto(pathToFileURL(file).href)
  const check = async (buffer: Buffer, network = id) => {
    await page.getByLabel('The network’s id').fill(network)
    await page.getByLabel('The receipt’s file').setInputFiles({ name: 'r.json', mimeType: 'application/json', buffer })
    expect(await page.getByRole('status').innerText()).toBe('')
    await page.getByRole('button', { name: 'Check' }).click()
    await page.getByRole('heading', { level: 2 }).first().waitFor()
    return await page.getByRole('status').innerText()
  }

  const proven = await check(Buffer.from(`\ufeff${answered}`), ` ${id}\n`)
  expect(proven).toMatch(/^Proven: .* gave this answer.*ONE key.*Request\s+add\s+Answer\s+1\s/s)
  expect(await check(Buffer.from(answered), id.slice(0, 64))).toMatch(/Not proven.*name no validators/s)
  expect(await check(Buffer.from(refused))).toMatch(/^Proven: .* REFUSED it.*<img src=x>\\u\{202e\}/s)
  const isWhole = "[...document.querySelectorAll('dd')].every((dd) => dd.scrollHeight <= dd.clientHeight + 1)"
  expect(await page.evaluate(isWhole)).toBe(true)
  const altered = answered.replace('"add"', '"sub"')
  expect(altered).not.toBe(answered)
  expect(await check(Buffer.from(answered + altered))).toMatch(/^Not proven\s+Receipt 2 of 2 proves nothing/)
  expect(await check(Buffer.from(answered), '0'.repeat(64))).toMatch(/^Not proven.*names the network/s)
  expect(await check(Buffer.from('<html>'))).toMatch(/^Not proven\s+The file is not JSON: save the whole receipt/)
  expect(errors).toEqual([])
})
