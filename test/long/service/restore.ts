/** Types the rows of docs/deployment.md that restore a service from its nightly backup. */
import { readFileSync } from 'node:fs'
import { expect } from 'vitest'
import type { Machine } from '../../helpers/machines.ts'

const PAGE = readFileSync(new URL('../../../docs/deployment.md', import.meta.url), 'utf8')

function listCommands(rowStart: string): string[] {
  const row = PAGE.split('\n').find((line) => line.startsWith(`| ${rowStart}`)) ?? expect.fail(rowStart)
  return row.match(/(?<=`)sudo [^`]+/g) ?? []
}

export async function restoreLastNight(machine: Machine): Promise<void> {
  const [list = ''] = listCommands('List its nightly backups')
  const newest = (await machine.run(list)).split('\n').findLast((name) => name.endsWith('.hpb'))
  for (const command of listCommands('Restore it on the same machine')) await machine.run(command)
  const [restore = '', install = ''] = listCommands('[Restore](recovery.md) it on a new machine')
  const printed = await machine.run(restore.replace('node.hpb', `${list.split(' ').at(-1)}/${newest}`))
  expect(printed).toContain(`Next: \`${install}\``)
  expect(await machine.run('find node ! -user olga')).toBe('')
  for (const command of printed.match(/hp-p2p forget-votes \S+/g) ?? []) await machine.run(command)
  expect(await machine.run(`${install} --domain ${machine.name}.orders.example`)).toMatch(/^ok +sandbox +bubblewrap/m)
  expect(await machine.run('sudo find /var/lib/hp-p2p ! -user hp-p2p')).toBe('')
}
