import { expect, it } from 'vitest'
import { waitUntil } from '../../helpers/wait.ts'
import { startReader } from '../../netns/reader.ts'
import { createInternet, describeLab } from '../../netns/setup.ts'

describeLab('a first node whose public address is on no interface', () => {
  it('says how to name that address, and gives it once a peer has confirmed it', async () => {
    const internet = await createInternet()
    const { publicAddress } = await internet.addHome('cloud', 'cone', { forward: [22860] })
    await internet.addHome('ada', 'cone')
    const { follow } = await startReader(internet)
    const type = (machine: string, command: string, shown = '') => follow({ machine, command, shown })
    await type('cloud', 'hp-p2p new node --binary /bin/true --open')
    await type('cloud', 'hp-p2p run node', '…the node runs…')
    expect(await type('cloud', 'hp-p2p id')).toContain('"announce": ["/ip4/PUBLIC_IP/tcp/22860/ws"]')

    const address = `/ip4/${publicAddress}/tcp/22860/ws`
    const mistakes = [
      [`${address}/p2p/12D3KooWAbc`, 'cut short'],
      [address.replace('/ws', ''), `try ${address}`],
      [`${address}s`, `TLS, so try ${address}`],
      ['127.0.0.1:22860', 'your own machine']
    ]
    for (const [typed, advice] of mistakes) expect(await type('ada', `! hp-p2p join ${typed}`)).toContain(advice)

    expect(await type('ada', `hp-p2p join ${address}`, 'The node follows…')).toMatch(
      /user port +8080.*hp-p2p run node/s
    )
    await waitUntil('the address', async () => RegExp(`share +${address}/`).test(await type('cloud', 'hp-p2p id')))
    expect(await type('cloud', 'hp-p2p invite')).toContain(`It leads to ${address}`)
  })
})
