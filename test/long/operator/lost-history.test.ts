import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { contractPaths, loadConfig, readConfigValues, writeConfig } from '../../../src/config/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'

it('takes one of two validators back after the loss of hist/, with its key and files', {
  timeout: 400_000
}, async () => {
  const cluster = await Cluster.start({ nodes: 2, contract: 'counter', config: { restrict: true } })
  const [peer, node] = [cluster.node(0), cluster.node(1)]
  const { dir, hist, bin } = contractPaths(node.dir)
  const rejoin = ['join', dir, `127.0.0.1:${(await loadConfig(peer.dir)).network.wsPort}`, '--no-start']
  expect(await (await cluster.connect(0)).ask('add 5\n')).toBe('5\n')
  await node.stop()
  expect(await callCli(rejoin)).toMatchObject({ code: 1, stderr: expect.stringContaining('is already a node') })

  await callJson(['integration', 'add', dir, 'erp'])
  fs.writeFileSync(join(dir, 'signing.key'), 'secret')
  fs.writeFileSync(join(bin, 'deployed.txt'), 'of a later program')
  fs.rmSync(hist, { recursive: true })
  const settings = await readConfigValues(dir)
  await writeConfig(dir, { ...settings, restrict: false })
  expect(await callCli(rejoin)).toMatchObject({ code: 1, stderr: expect.stringContaining('would admit everybody') })
  await writeConfig(dir, settings)
  expect(await callCli(rejoin)).toMatchObject({ code: 0, stdout: expect.stringContaining(node.publicKey) })
  expect(fs.readdirSync(bin)).toEqual(fs.readdirSync(contractPaths(peer.dir).bin))
  expect(fs.existsSync(join(hist, 'set-aside/program-1/deployed.txt'))).toBe(true)
  await node.start()
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('6\n')
  expect(await callJson(['integration', 'ls', dir])).toMatchObject([{ name: 'erp' }])
  expect(fs.readFileSync(join(dir, 'signing.key'), 'utf8')).toBe('secret')
})

it('keeps the guest through which a validator has come back', { timeout: 400_000 }, async () => {
  const cluster = await Cluster.create({ nodes: 2, observers: 1, contract: 'counter', config: { restrict: true } })
  const [peer, node, guest] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  await Promise.all([peer.start(), node.start()])
  await cluster.waitUntilReady()
  await callJson(['peers', 'admit', node.dir, guest.publicKey])
  await guest.start()
  await cluster.waitUntilReady()
  await node.stop()
  fs.rmSync(contractPaths(node.dir).hist, { recursive: true })
  const address = `127.0.0.1:${(await loadConfig(guest.dir)).network.wsPort}`
  expect(await callCli(['join', node.dir, address, '--no-start'])).toMatchObject({ code: 0 })
  await node.start()
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('1\n')
  const { publicKey } = guest
  expect(await callJson(['peers', 'guests', node.dir])).toMatchObject([{ publicKey, isHeld: true }])
  expect(await callJson(['peers', 'guests', peer.dir])).toMatchObject([{ publicKey, connected: true }])
})
