import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { deserialize, serialize } from 'bson'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocketServer } from 'ws'
import { blake3Hex } from '../../../src/base/crypto/index.ts'
import { callCli } from '../../helpers/call-cli.ts'

it.for(['--send', '--request'])('%s signs once, and is in doubt if an hpport calls the input expired', async (flag) => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => server.close())
  await once(server, 'listening')
  let copies = 0
  server.on('connection', (socket) => {
    const send = (message: object) => socket.send(serialize(message))
    socket.send(Buffer.from(JSON.stringify({ type: 'user_challenge', challenge: 'ab'.repeat(32) })))
    socket.on('message', (data: Buffer, isBinary) => {
      if (!isBinary) return send({ type: 'notice', notice: 'input_rate', perMinute: 600, left: 600 })
      const { type, sig } = deserialize(data, { promoteBuffers: true })
      if (type === 'lcl') send({ type: 'lcl_response', ledger_seq_no: 1, max_input_ledger_offset: 10 })
      if (type !== 'contract_input') return
      copies++
      const hash = Buffer.from(blake3Hex(sig), 'hex')
      send({ type: 'contract_input_status', input_hash: hash, status: 'rejected', reason: 'max_ledger_expired' })
    })
  })
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  const result = await callCli(['client', url, flag, 'pay', '--timeout', '60'])
  expect({ ...result, copies }).toMatchObject({ code: 3, stderr: expect.stringContaining('has expired'), copies: 1 })
})
