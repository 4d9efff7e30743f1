import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { SpareCopies } from '../../../src/cli/debug/check/spare-copies.ts'

it('copies a program again only if its files have changed, and passes on nothing that was added', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'spare-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const copies = new SpareCopies(folder)
  const done: string[] = []
  const use = async (text: string) => {
    const dir = mkdtempSync(join(folder, 'node-'))
    mkdirSync(join(dir, 'bin'))
    const file = { path: 'bin/app', hash: text }
    const { install, giveBack } = copies.lendTo({
      files: [file],
      installProgram: async () => {
        done.push('copy')
        writeFileSync(join(dir, 'bin/app'), text)
      },
      installState: async () => void done.push('state')
    })
    await install(dir, 0)
    expect([readdirSync(join(dir, 'bin')), readFileSync(join(dir, 'bin/app'), 'utf8')]).toEqual([['app'], text])
    writeFileSync(join(dir, 'bin/added'), '')
    await giveBack(dir)
  }
  for (const text of ['old', 'old', 'new']) await use(text)
  expect(done).toEqual(['copy', 'state', 'state', 'copy', 'state'])
})
