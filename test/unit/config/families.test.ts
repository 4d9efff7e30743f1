import { mkdtemp, rm } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

/** The addresses on which a new node with these keys listens, on a machine whose loopback has this family. */
async function hostsOf(family: 'IPv4' | 'IPv6', extra = {}): Promise<string[]> {
  const base = await mkdtemp(join(quickDir(), 'hp-families-'))
  const listing = vi.spyOn(os, 'networkInterfaces').mockReturnValue({ lo: [{ family } as os.NetworkInterfaceInfo] })
  syncBuiltinESMExports()
  onTestFinished(async () => {
    listing.mockRestore()
    syncBuiltinESMExports()
    await rm(base, { recursive: true })
  })
  await createContractDir(join(base, 'node'), { extra })
  const { network, users } = await loadConfig(join(base, 'node'), { checkFiles: false })
  return [network.host, users.host]
}

it('a new node listens on both families', async () => {
  expect(await hostsOf('IPv6')).toEqual(['::', '::'])
})

it('a new node starts on a machine without IPv6', async () => {
  expect(await hostsOf('IPv4')).toEqual(['0.0.0.0', '0.0.0.0'])
})

it('an existing node stays on IPv4', async () => {
  expect(await hostsOf('IPv6', { ip: '0.0.0.0' })).toEqual(['0.0.0.0', '0.0.0.0'])
})
