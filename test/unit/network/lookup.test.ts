import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { findInHosts, fullNames, NameResolver } from '../../../src/network/addresses/dns-lookup.ts'

const IPV4 = 1
const NO_SUCH_NAME = 3

/** The name and the type that a DNS message asks for, and where the question ends. */
function readQuestion(message: Buffer): { name: string; type: number; end: number } {
  const labels: string[] = []
  let at = 12
  for (let length = message[at] as number; length > 0; length = message[at] as number) {
    labels.push(message.toString('ascii', at + 1, at + 1 + length))
    at += 1 + length
  }
  return { name: labels.join('.'), type: message.readUInt16BE(at + 1), end: at + 5 }
}

/** A name server that knows these names and no other; null: it never answers. */
async function startServer(known: Record<string, number[]> | null): Promise<string> {
  const socket = createSocket('udp4')
  onTestFinished(() => void socket.close())
  socket.on('message', (message, from) => {
    if (known === null) return
    const { name, type, end } = readQuestion(message)
    const address = known[name]
    const isFound = address !== undefined && type === IPV4
    const head = Buffer.from(message.subarray(0, end))
    head.writeUInt16BE(0x8180 | (address === undefined ? NO_SUCH_NAME : 0), 2)
    head.writeUInt16BE(isFound ? 1 : 0, 6)
    head.fill(0, 8, 12)
    const answer = isFound ? Buffer.from([0xc0, 12, 0, IPV4, 0, 1, 0, 0, 0, 9, 0, 4, ...address]) : Buffer.alloc(0)
    socket.send(Buffer.concat([head, answer]), from.port, from.address)
  })
  socket.bind(0, '127.0.0.1')
  await once(socket, 'listening')
  return `127.0.0.1:${(socket.address() as AddressInfo).port}`
}

async function createNames(
  known: Record<string, number[]> | null,
  files: { hosts?: string; resolvConf?: string } = {}
) {
  const dir = await mkdtemp(join(tmpdir(), 'hp-names-'))
  onTestFinished(() => rm(dir, { recursive: true }))
  const [hosts, resolvConf] = [join(dir, 'hosts'), join(dir, 'resolv.conf')]
  await writeFile(hosts, files.hosts ?? '')
  await writeFile(resolvConf, files.resolvConf ?? '')
  const asked: string[] = []
  let atOnce = 0
  const system = async (name: string) => {
    asked.push(name)
    expect(++atOnce).toBe(1)
    await new Promise((resolve) => setTimeout(resolve, 10))
    atOnce--
    return [{ address: '192.0.2.99', family: 4 }]
  }
  return { names: new NameResolver({ hosts, resolvConf, servers: [await startServer(known)], system }), asked }
}

describe('names of peers', () => {
  it('are not asked of the system while the name servers are silent, and those of the hosts file are there', async () => {
    const { names, asked } = await createNames(null, { hosts: '10.0.0.2 node2 # the second\n' })
    const silent = Array.from({ length: 50 }, (_, index) => names.find(`node${index + 10}.example`))
    expect(await names.find('node2')).toEqual([{ address: '10.0.0.2', family: 4 }])
    for (const { status, reason } of (await Promise.allSettled(silent)) as PromiseRejectedResult[]) {
      expect(status).toBe('rejected')
      expect(reason).toMatchObject({ code: 'ETIMEOUT', message: expect.stringContaining('name servers do not answer') })
    }
    expect(asked).toEqual([])
  })

  it('are found in the DNS, also in the domains that are searched', async () => {
    const known = { 'node2.example': [10, 0, 0, 2], 'node3.cluster.local': [10, 0, 0, 3] }
    const { names, asked } = await createNames(known, {
      resolvConf: 'search other.example cluster.local\noptions ndots:5\n'
    })
    expect(await names.find('node2.example')).toEqual([{ address: '10.0.0.2', family: 4 }])
    expect(await names.find('node3')).toEqual([{ address: '10.0.0.3', family: 4 }])
    expect(asked).toEqual([])
  })

  it('that the DNS does not know are asked of the system, one at a time, and those of mDNS of it alone', async () => {
    const { names, asked } = await createNames({})
    const found = await Promise.all(['printer', 'node2.local', 'printer', 'other'].map((name) => names.find(name)))
    expect(found).toEqual(Array(4).fill([{ address: '192.0.2.99', family: 4 }]))
    expect(asked.sort()).toEqual(['node2.local', 'other', 'printer'])
  })

  it('are given to sockets as these ask for them', async () => {
    const { names } = await createNames({}, { hosts: '10.0.0.2 node2\n2001:db8::2 node2\n' })
    const look = (options: object) =>
      new Promise((resolve) => names.lookup('node2', options, (...answer) => resolve(answer)))
    expect(await look({})).toEqual([null, '10.0.0.2', 4])
    expect(await look({ family: 6 })).toEqual([null, '2001:db8::2', 6])
    expect(await look({ all: true })).toEqual([
      null,
      [
        { address: '10.0.0.2', family: 4 },
        { address: '2001:db8::2', family: 6 }
      ]
    ])
  })

  it('are read from the hosts file in any case, and localhost is there without it', () => {
    const text = '127.0.0.1\tlocalhost\n#10.0.0.1 node2\n10.0.0.2  Node2 node2.example # node3\nnonsense node3\n'
    expect(findInHosts(text, 'NODE2')).toEqual([{ address: '10.0.0.2', family: 4 }])
    expect(findInHosts(text, 'node3')).toEqual([])
    expect(findInHosts('', 'localhost')).toEqual([{ address: '127.0.0.1', family: 4 }])
  })

  it.each([
    ['node2', '', ['node2']],
    ['node2', 'search a.example b.example.', ['node2.a.example', 'node2.b.example', 'node2']],
    ['node2.c', 'domain a.example', ['node2.c', 'node2.c.a.example']],
    ['node2.c', 'search a.example\noptions timeout:1 ndots:2', ['node2.c.a.example', 'node2.c']],
    ['node2.c.', 'search a.example', ['node2.c']]
  ])('%s with %j is asked for as %j', (name, resolvConf, forms) => {
    expect(fullNames(name, resolvConf)).toEqual(forms)
  })
})
