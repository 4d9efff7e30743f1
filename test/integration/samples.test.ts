import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { findFreePort } from '../helpers/ports.ts'
import { readSample } from '../helpers/samples.ts'
import { startServer } from '../unit/users/helpers.ts'

vi.setConfig({ testTimeout: 120_000 })

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
let dir: string

/** A directory in which nothing is but the package, linked as `npm link hp-p2p` does. */
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'hp-sample-'))
  await mkdir(join(dir, 'node_modules'))
  await symlink(ROOT, join(dir, 'node_modules', 'hp-p2p'))
})

afterEach(async () => {
  await rm(dir, { recursive: true, force: true })
})

/** Runs the sample under a heading of a page, with only its ports replaced. */
async function runSample(page: string, heading: string, ports: Record<string, number>): Promise<string> {
  const code = await readSample(page, heading)
  const text = Object.entries(ports).reduce((before, [port, free]) => before.replace(port, String(free)), code)
  await writeFile(join(dir, 'sample.mjs'), text)
  return (await promisify(execFile)(process.execPath, ['sample.mjs'], { cwd: dir })).stdout
}

describe('the sample', () => {
  it('of a client runs as printed', async () => {
    const { server, url } = await startServer({
      onInput: ({ user }, content) => {
        server.deliver(user, Buffer.from(`${Buffer.from(content)} back`))
        return { taken: true }
      }
    })
    expect(await runSample('docs/clients.md', 'Raw inputs and outputs', { 8080: Number(new URL(url).port) })).toBe(
      'get back\n'
    )
    await server.stop()
  })

  it('of a node runs as printed, again and again', async () => {
    const ports = { 22860: await findFreePort(), 8080: await findFreePort() }
    for (let run = 0; run < 2; run++)
      expect(await runSample('docs/reference/embedding.md', 'Embed a node', ports)).toContain("role: 'validator'")
  })
})
