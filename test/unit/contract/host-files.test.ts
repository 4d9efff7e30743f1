import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HostFiles } from '../../../src/contract/sandbox/host-files.js'
import { makeDir } from './helpers.js'

it('only a change of the system may be noticed late', () => {
  const dir = makeDir()
  const [system, own] = [join(dir, 'system'), join(dir, 'own')]
  const host = new HostFiles()
  host.watchSystem(system)
  host.watch(own)
  writeFileSync(system, '')
  expect(host.findChange(Number.POSITIVE_INFINITY)).toBeNull()
  expect(host.findChange()).toBe(system)
  writeFileSync(own, '')
  expect(host.findChange(Number.POSITIVE_INFINITY)).toBe(own)
})
