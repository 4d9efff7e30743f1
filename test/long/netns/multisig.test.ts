import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { expectGuideSigned, type GuideDocument, writeGuideMultisig } from '../../helpers/multisig.ts'
import { createNetwork, describeLab } from '../../netns/setup.ts'

describeLab("the guide's multisig behind NAT", () => {
  it('has all signatures, and a quorum of them once a validator is down', async () => {
    const network = await createNetwork({
      contract: await writeGuideMultisig(),
      config: { roundtime: 45_000 },
      nodes: [
        { name: 'relay' },
        { name: 'cone', nat: 'cone' },
        { name: 'symmetric', nat: 'symmetric' },
        { name: 'doomed', nat: 'symmetric' },
        { name: 'observer', nat: 'cone', role: 'observer' }
      ]
    })
    await network.start()
    await network.waitUntilReady()
    const signers = () =>
      network.running.filter(({ role }) => role === 'validator').map(({ process }) => process.publicKey)
    const signAt = async (name: string, text: string) => {
      const client = await HotPocketClient.connect(network.node(name).process.userUrl)
      onTestFinished(() => client.close())
      const document = await client.request<GuideDocument>(text)
      expect(document.text).toBe(text)
      return document
    }

    // A starved validator is rightly left out.
    const full = await network.waitUntil('four signatures', async () => {
      const document = await signAt('symmetric', 'pay 10 to Ada')
      return Object.keys(document.signatures).length === 4 ? document : null
    })
    expectGuideSigned(full, signers())

    await network.node('doomed').process.kill()
    for (let amount = 1; amount <= 3; amount++) {
      for (const { name } of network.running) {
        const document = await signAt(name, `pay ${amount} to ${name}`)
        expectGuideSigned(document, signers())
        for (const node of signers()) expect(document.signatures[node]?.key).toBe(full.signatures[node]?.key)
      }
    }
  })
})
