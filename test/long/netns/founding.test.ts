import { expect, it } from 'vitest'
import { startReader } from '../../netns/reader.ts'
import { createInternet, describeLab } from '../../netns/setup.ts'

describeLab('one `unl add` for nodes behind NATs', () => {
  it('founds four validators, although a fifth node never catches up', { timeout: 900_000 }, async () => {
    const internet = await createInternet()
    await internet.addHost('paris')
    const homes = { ada: 'cone', bob: 'symmetric', cy: 'symmetric', dan: 'cone' } as const
    for (const [name, nat] of Object.entries(homes)) await internet.addHome(name, nat)
    const { known, follow } = await startReader(internet)
    const type = (machine: string, command: string, shown = '') => follow({ machine, command, shown })
    await type('paris', 'hp-p2p init hello --template node')
    await type('paris', 'hp-p2p new node --binary hello')
    await type('paris', 'hp-p2p run node', '…the node runs…')
    await type('paris', 'hp-p2p id node')
    for (const name of ['ada', 'bob', 'cy']) await type(name, 'hp-p2p join node <address>', '…with the key…')
    // This node connects and follows the ledgers, but its contract always fails.
    await type('dan', 'HP_P2P_CFG_BINARY=/bin/false hp-p2p join node <address>', '…with the key…')

    const add = 'hp-p2p unl add node <ada_key> <bob_key> <cy_key> <dan_key>'
    // The command itself would wait for the fifth node until its time is up.
    await type('paris', add)
    await type('paris', 'hp-p2p unl add node <ada_key> --wait 600')
    const printed = await type('paris', `! ${add} --wait 1`)
    for (const name of ['ada', 'bob', 'cy']) expect(printed).toContain(`${known[`${name}_key`]}: in force`)
    expect(printed).toMatch(RegExp(`${known.dan_key}: pending, 0 of 3 .* holds its approval back`))
    expect(printed).toContain('1 of 4 not in force')
    await type('paris', 'hp-p2p peers node', 'dan (…) observer direct')
    expect(await type('bob', 'hp-p2p unl ls node')).toContain('4 validators, 4 in touch')
    await type('cy', 'hp-p2p client ws://localhost:8080 --request "add 5"', '5')
  })
})
