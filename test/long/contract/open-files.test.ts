import { connect, type Socket } from 'node:net'
import { expect, it, vi } from 'vitest'
import { checkOneChain } from '../../helpers/chain.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { HOST } from '../../helpers/ports.ts'

vi.setConfig({ testTimeout: 300_000 })

const FILES = 1024
/** At each port. */
const SOCKETS = 1500
const USERS = 100
const ANSWERS = 10

it('a node that may have few files open goes on while more sockets than that come to each of its ports', async () => {
  const cluster = await Cluster.create({ contract: 'obedient.sh' })
  const { ports } = cluster.node(0)
  cluster.node(0).launcher = ['sh', '-c', `ulimit -n ${FILES} && exec "$@"`, 'sh']
  await cluster.startAll()
  const users = await Promise.all(Array.from({ length: USERS }, () => cluster.connect(0)))
  const [user, other] = [users[0], await cluster.connect(1)]
  const sockets = new Set<Socket>()
  let isFlooding = true
  const open = (port: number): void => {
    if (!isFlooding) return
    const socket = connect(port, HOST)
    sockets.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => {
      sockets.delete(socket)
      setTimeout(open, 1000, port)
    })
  }
  const endFlood = async (): Promise<void> => {
    isFlooding = false
    for (const socket of sockets) socket.destroy()
  }
  onCleanup(endFlood)
  for (const port of Object.values(ports)) for (let i = 0; i < SOCKETS; i++) open(port)
  for (let i = 0; i < ANSWERS; i++) {
    const answers = await Promise.all([user?.ask(`note here${i}\n`), other.ask(`note there${i}\n`)])
    expect(answers).toEqual([`noted here${i}\n`, `noted there${i}\n`])
  }
  expect(
    cluster
      .node(0)
      .log()
      .filter(({ level }) => level >= 50)
  ).toEqual([])
  expect(users.flatMap(({ closes }) => closes)).toEqual([])
  await cluster.waitUntilSettled()
  await cluster.stopAll()
  await endFlood()
  await checkOneChain(cluster.nodes)
})
