/** Four programs of docs/gallery.md, installed from their registries. `npm run gallery` takes all of them, with more writes. */

import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { driveNetwork, git } from '../../gallery/clients.ts'
import { findMissingTools, install, setRequestTimeout } from '../../gallery/install.ts'
import { visitBoth } from '../../gallery/run.ts'
import { NODES, WRITES_MIN } from '../../gallery/tour.ts'
import type { Visit } from '../../gallery/visit.ts'
import { rclone } from '../../gallery/visits/go.ts'
import { jsonServer } from '../../gallery/visits/node.ts'
import { django } from '../../gallery/visits/python.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { IS_DEBIAN_12 } from '../../helpers/debian.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const INSTALL_TIMEOUT_MS = 180_000
const outputOf = (command: string, ...args: string[]): string => String(spawnSync(command, args).stdout)
const NEEDS_PIP = needs('pip', outputOf('python3', '-m', 'pip', '--version').startsWith('pip'))
const NEEDS_MICROMAMBA = needs('micromamba', findMissingTools(rclone).length === 0)

async function expectToWork(visit: Visit, acknowledged: number): Promise<void> {
  const project = await install(visit.name, await makeTempDir(), INSTALL_TIMEOUT_MS)
  // Other tests run beside this one.
  await setRequestTimeout(project, 9)
  const outcome = await visitBoth(visit, { project, dir: await makeTempDir(), writes: WRITES_MIN }, NODES)
  expect(outcome).toMatchObject({ faults: [], lost: [], acknowledged })
}

describe('a public program on four validators, with a node and a server killed', {
  timeout: 600_000,
  ...skipFor(findTracingLack())
}, () => {
  it('json-server, which saves after it has responded', () => expectToWork(jsonServer, 13))

  it('Django, with sessions and a database beside its code', { ...NEEDS_PYTHON, ...NEEDS_PIP }, () =>
    expectToWork(django, 13)
  )

  it('rclone, a Go program that serves WebDAV', NEEDS_MICROMAMBA, () => expectToWork(rclone, 14))
})

it('git pushes 20 MiB to four validators and clones it, with a node killed', {
  timeout: 900_000,
  ...skipFor(findTracingLack()),
  ...needs('git and apt-get', findMissingTools(git).length === 0),
  ...needs('Debian 12', IS_DEBIAN_12)
}, async () => {
  const project = await install(git.name, await makeTempDir(), INSTALL_TIMEOUT_MS)
  await setRequestTimeout(project, 60)
  await driveNetwork(git, { project, dir: await makeTempDir(), timeout: 60 }, NODES)
})
