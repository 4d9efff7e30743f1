/** A node whose disk stamps files by a coarse clock, as ZFS does, must get the results of any other node. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'
import { NEEDS_TRACER } from '../../unit/adapters/world-helpers.ts'

const SERVER = `
const fs = require('fs')
const files = ['data', '/tmp/data'].map((path) => fs.openSync(path, 'a'))
const describe = (fd) => ['mtimeNs', 'ino'].map((key) => fs.fstatSync(fd, { bigint: true })[key])
require('http').createServer(({ method }, response) => {
  const before = files.map(describe)
  if (method === 'POST') for (const fd of files) fs.writeSync(fd, 'x')
  response.end([...before, ...files.map(describe)].join(' '))
}).listen(3000)`
const CAN_MOUNT = process.getuid?.() === 0 && ['/dev/fuse', '/usr/include/fuse3'].every(existsSync)

async function mountCoarseDisk(): Promise<string> {
  const [backing, mount] = [await makeTempDir(), await makeTempDir()]
  const program = join(backing, 'fs')
  const source = join(import.meta.dirname, '../../fixtures/coarse-clock-fs.c')
  execFileSync('cc', ['-Wall', '-Werror', '-I/usr/include/fuse3', source, '-o', program, '-lfuse3'])
  const child = spawn(program, ['-f', '-o', 'allow_other,default_permissions', mount], {
    cwd: backing,
    stdio: 'ignore'
  })
  const exited = once(child, 'exit')
  onTestFinished(async () => {
    child.kill()
    await exited
  })
  await vi.waitUntil(() => statSync(mount).dev !== statSync(backing).dev, PATIENCE_MS)
  return mount
}

describe('an adapted server on a disk with a coarse clock', NEEDS_TRACER, () => {
  it.for([true, false])('sees and stores the usual file times, if times is %s', async (times, { skip }) => {
    skip(!CAN_MOUNT, 'needs root, FUSE and libfuse3-dev')
    const json = {
      adapter: 'http',
      binary: 'node',
      binargs: ['bin/app.js'],
      adapteroptions: { shutdown: false, times }
    }
    const play = async (parent?: string) => {
      const { send } = await openAdapted(json, { 'bin/app.js': SERVER }, {}, parent)
      const results: string[] = []
      for (const count of [40, 1, 1, 40]) {
        const { answers, stateRoot } = await send(Array(count).fill('POST /'), { continues: true })
        results.push(...answers.map(brief), stateRoot)
      }
      return results
    }
    const usual = await play()
    expect(new Set(usual.filter((result) => result.startsWith('200 '))).size).toBe(82)
    expect(await play(await mountCoarseDisk())).toEqual(usual)
  })
})
