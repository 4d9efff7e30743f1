import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { type BoundLibc, loadLibc } from '../../../src/base/system/libc.ts'
import { findPlaces, type Place } from '../../../src/contract/process/control-group-places.ts'
import { needs } from '../../helpers/needs.ts'
import { makeDir } from './helpers.ts'

const UNIT_FILE = fileURLToPath(new URL('../../../cfg/hp-p2p@.service', import.meta.url))
const PID = '4711'

interface Found {
  places: Place[]
  /** Of a file below the mount; null when there is none. */
  read: (path: string) => string | null
  mount: string
}

/** What a process of root in the group `own` finds; `given` is the group that systemd has marked as delegated. */
function find(own: string, given: string | null): Found {
  const dir = makeDir()
  const mount = join(dir, 'cgroup')
  mkdirSync(join(mount, own), { recursive: true })
  // All groups above hand on, as systemd's do.
  for (let path = dirname(own); ; path = dirname(path)) {
    writeFileSync(join(mount, path, 'cgroup.subtree_control'), 'cpu memory pids\n')
    if (path === '/') break
  }
  writeFileSync(join(mount, own, 'cgroup.procs'), `${PID}\n`)
  const [ownPath, mountsPath] = [join(dir, 'own'), join(dir, 'mounts')]
  writeFileSync(ownPath, `0::${own}\n`)
  writeFileSync(mountsPath, `30 23 0:26 / ${mount} rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n`)
  const libc: BoundLibc = {
    ...loadLibc(),
    readAttribute: (path, name) => (name === 'user.delegate' && path === join(mount, given ?? '?') ? '1' : null)
  }
  const read = (path: string) => {
    try {
      return readFileSync(join(mount, path), 'utf8')
    } catch {
      return null
    }
  }
  return { places: findPlaces(libc, { ownPath, mountsPath }), read, mount }
}

describe('the control group of a contract', needs('Linux', process.platform === 'linux'), () => {
  const unit = '/system.slice/hp-p2p.service'

  it('lies in the unit of its node, which moves aside', () => {
    const { places, read, mount } = find(unit, unit)
    expect(places).toEqual([{ version: 2, parents: [join(mount, unit)] }])
    expect(read(`${unit}/node/cgroup.procs`)).toBe(PID)
    expect(read(`${unit}/cgroup.subtree_control`)).toBe('+pids')
  })

  it('lies there too when the node is in a subgroup already', () => {
    const { places, mount } = find(`${unit}/node`, unit)
    expect(places).toEqual([{ version: 2, parents: [join(mount, unit)] }])
  })

  // Tests that are run by another user than root own all that they make.
  it('is never made in what is not given to the node', needs('root', process.getuid?.() === 0), () => {
    expect(find(unit, null).places).toEqual([])
  })

  it('is never made beside the unit', () => {
    const manager = '/user.slice/user-1000.slice/user@1000.service'
    for (const own of [`${manager}/app.service`, `${manager}/app.slice/app.service`]) {
      const { places, read } = find(own, manager)
      expect(places, own).toEqual([])
      expect(read(`${own}/node/cgroup.procs`)).toBeNull()
    }
  })
})

describe('the unit file', () => {
  it('is one that systemd understands', ({ skip }) => {
    skip(spawnSync('systemd-analyze', ['--version']).status !== 0, 'systemd-analyze is not installed')
    const { stderr, status } = spawnSync('systemd-analyze', ['verify', UNIT_FILE], { encoding: 'utf8' })
    // It tells what is wrong with other units of the machine as well.
    expect(stderr.split('\n').filter((line) => line.includes('hp-p2p'))).toEqual([])
    expect(status).toBe(0)
  })
})
