import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { dirname, join } from 'node:path'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { asUser } from '../../../src/base/system/credentials.ts'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import { isHalfMoved, moveNode } from '../../../src/cli/service/move.ts'
import { needs } from '../../helpers/needs.ts'

const OPERATOR = { uid: 61001, gid: 61001 }
const SERVICE = { uid: 61002, gid: 61002 }
const find = (...args: string[]) => execFileSync('find', args, { encoding: 'utf8' }).split('\n').filter(Boolean).sort()
const listState = (dir: string) => find(join(dir, 'state'), '-printf', '%P %y %m %T@ %l\\n')

async function makeNode() {
  const root = fs.mkdtempSync('/tmp/hp-move-')
  onTestFinished(() => fs.rmSync(root, { recursive: true }))
  fs.chmodSync(root, 0o777)
  fs.writeFileSync(join(root, 'secret'), 'of root', { mode: 0o600 })
  const from = { path: join(root, 'my \\new node'), owner: OPERATOR }
  await asUser(OPERATOR, async () => {
    const files = { 'cfg/hp.cfg': '\ufeff{"pubkey":"ab"}', 'hist/journal': 'votes', 'state/hist/node.pid': 'data' }
    for (const [name, text] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(from.path, name)), { recursive: true })
      fs.writeFileSync(join(from.path, name), text, { mode: 0o700 })
    }
    fs.symlinkSync(join(root, 'secret'), join(from.path, 'state/link'))
  })
  return { root, from, to: { path: join(root, 'node'), owner: SERVICE } }
}

/** After `count` file operations all further ones fail, so that nothing is cleaned up, as in a killed process. */
function cutOffAfter(count: number): void {
  let left = count
  const watch = (module: object, name: string) => {
    const calls = module as Record<string, (...args: unknown[]) => unknown>
    const real = calls[name]
    vi.spyOn(calls, name).mockImplementation((...args) => {
      if (left-- > 0) return real?.(...args)
      throw new Error('cut off')
    })
  }
  for (const name of ['mkdir', 'chmod', 'rename', 'rm', 'rmdir']) watch(fs.promises, name)
  for (const name of ['renameSync', 'rmSync', 'unlinkSync', 'rmdirSync']) watch(fs, name)
  syncBuiltinESMExports()
}

function restore(): void {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
}
afterEach(restore)

describe('the move of a node', needs('root on Linux', process.platform === 'linux' && process.getuid?.() === 0), () => {
  it('leaves at most one runnable copy wherever it is cut off, and can be repeated', async () => {
    const seen = new Set<string>()
    for (let count = 0, isDone = false; !isDone; count++) {
      const { root, from, to } = await makeNode()
      const state = listState(from.path)
      cutOffAfter(count)
      const failure = await moveNode(from, to).catch((error: unknown) => error)
      restore()
      isDone = failure === undefined
      expect(count, String(failure)).toBeLessThan(50)

      const runnable = find(root, '-name', 'hp.cfg').map((path) => join(path, '../..'))
      expect(runnable.length).toBeLessThan(2)
      for (const dir of runnable) expect(listState(dir)).toEqual(state)
      seen.add(runnable[0] === from.path ? 'source' : runnable[0] === to.path ? 'target' : 'none')
      // Whichever copy can run may vote before the next attempt.
      for (const dir of runnable) fs.appendFileSync(join(dir, 'hist/journal'), '+')
      if (runnable[0] === from.path || (await isHalfMoved(from.path))) await moveNode(from, to)

      expect(find(root, '-name', 'hp.cfg*')).toEqual([join(to.path, 'cfg/hp.cfg')])
      expect(fs.readFileSync(join(to.path, 'hist/journal'), 'utf8')).toBe(`votes${'+'.repeat(runnable.length)}`)
      expect(listState(to.path)).toEqual(state)
      expect(find(root, '!', '-type', 'd', '!', '-uid', String(SERVICE.uid))).toEqual([join(root, 'secret')])
    }
    expect([...seen]).toEqual(['source', 'none', 'target'])
  })

  it('copies nothing that its owner cannot read, and leaves the node where it was', async () => {
    const { root, from, to } = await makeNode()
    fs.linkSync(join(root, 'secret'), join(from.path, 'state/secret'))
    await expect(moveNode(from, to)).rejects.toThrow(/secret.*Permission denied/)
    expect(find(root, '-uid', String(SERVICE.uid), '-o', '-name', 'hp.cfg*')).toEqual([join(from.path, 'cfg/hp.cfg')])
  })

  it('takes a node that its owner reaches only through a group', async () => {
    const { root, from, to } = await makeNode()
    const [shared, gid] = [join(root, 'shared'), 61003]
    fs.mkdirSync(shared)
    fs.chownSync(shared, 0, gid)
    fs.chmodSync(shared, 0o770)
    const state = listState(from.path)
    fs.renameSync(from.path, join(shared, 'node'))
    await moveNode({ path: join(shared, 'node'), owner: { ...OPERATOR, groups: [gid] } }, to)
    expect(listState(to.path)).toEqual(state)
  })

  it('refuses a node that runs', async () => {
    const { from, to } = await makeNode()
    const lock = await asUser(OPERATOR, () => acquireNodeLock(from.path))
    await expect(moveNode(from, to).finally(lock.release)).rejects.toThrow('stop it first')
  })

  it('deletes no original whose copy is gone', async () => {
    const { from, to } = await makeNode()
    fs.renameSync(join(from.path, 'cfg/hp.cfg'), join(from.path, 'cfg/hp.cfg.moving'))
    const before = find(from.path)
    await expect(moveNode(from, to)).rejects.toThrow('its copy is not in')
    expect(find(from.path)).toEqual(before)
  })
})
