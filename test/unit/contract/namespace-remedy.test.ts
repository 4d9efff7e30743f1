import { expect, it } from 'vitest'
import { adviseOnNamespaces } from '../../../src/contract/sandbox/namespace-remedy.ts'

const UBUNTU = { 'kernel.apparmor_restrict_unprivileged_userns': '1', 'kernel.unprivileged_userns_clone': '1' }
const REMEDIES = ['apparmor_parser', 'unprivileged_userns_clone=1', 'max_user_namespaces=', 'seccomp=unconfined']

it.each<[string, boolean, Record<string, string>, number[]]>([
  ['Ubuntu 24.04', false, UBUNTU, [0]],
  ['Debian', false, { 'kernel.unprivileged_userns_clone': '0' }, [1]],
  ['a machine that allows no user namespace', false, { 'user.max_user_namespaces': '0' }, [2]],
  ['a container', true, {}, [3]],
  ['a container on Ubuntu 24.04', true, UBUNTU, [0, 3]],
  ['a machine that shows no cause', false, {}, [0, 1, 3]]
])('the advice for %s has only its own remedies', (_, isContainer, settings, wanted) => {
  const advice = adviseOnNamespaces({ isContainer, sysctl: (name) => settings[name] ?? null })
  expect(REMEDIES.filter((remedy) => advice.includes(remedy))).toEqual(wanted.map((index) => REMEDIES[index]))
})
