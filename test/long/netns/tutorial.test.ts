import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'vitest'
import { startReader, stepsOf } from '../../netns/reader.ts'
import { createInternet, describeLab } from '../../netns/setup.ts'

const PAGE = readFileSync(new URL('../../../docs/tutorial.md', import.meta.url), 'utf8')
const [, contract = ''] = /```js\n(.*?)```/s.exec(PAGE) ?? []
const steps = [...PAGE.matchAll(/```console\n(.*?)```/gs)].flatMap(([, block = '']) => stepsOf(block))

describeLab('the tutorial', () => {
  it('works as printed', { timeout: 600_000 }, async () => {
    const internet = await createInternet()
    for (const name of ['paris', 'tokyo']) await internet.addHost(name)
    await internet.addHome('ada', 'cone')
    await internet.addHome('bob', 'symmetric')
    const { dir, known, follow } = await startReader(internet)

    for (const step of steps) {
      const { machine, command } = step
      const printed = await follow(step)
      if (command.endsWith('deploy node guestbook')) known.hash = /[0-9a-f]{64}/.exec(printed)?.[0]
      if (command.includes(' init ')) writeFileSync(join(dir, machine, 'guestbook/bin/contract.mjs'), contract)
    }
  })
})
