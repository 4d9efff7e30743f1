import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { needs } from '../../helpers/needs.ts'

const MODULE = new URL('../../../src/base/system/free-memory.ts', import.meta.url)
const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }

/** Frees 63 MiB between blocks that stay in use, and prints how many MiB the process then gives back. */
const SCRIPT = `
import { mock } from 'node:test'
import { keepReturningFreeMemory, TRIM_EVERY_MS } from '${MODULE}'
mock.timers.enable({ apis: ['setInterval'] })
keepReturningFreeMemory()
const blocks = Array.from({ length: 1024 }, () => Buffer.allocUnsafeSlow(65536).fill(1))
for (const [at, { buffer }] of blocks.entries()) if (at % 64 !== 63) buffer.transfer(0)
const before = process.memoryUsage.rss()
mock.timers.tick(TRIM_EVERY_MS)
console.log((before - process.memoryUsage.rss()) / 2 ** 20)`

it('returns freed memory that lies between blocks in use', needs('glibc', 'glibcVersionRuntime' in header), () => {
  // glibc's check for heap corruption, which the release check turns on, replaces the allocator by one that never trims.
  const env = { ...process.env, LD_PRELOAD: undefined }
  const printed = execFileSync(process.execPath, ['--input-type=module', '--eval', SCRIPT], { encoding: 'utf8', env })
  expect(Number(printed)).toBeGreaterThan(32)
})
