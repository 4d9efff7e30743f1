/**
 * Many servers grant more to callers on the loopback, and a sandbox has no other network. So the http adapter's sandbox
 * gets local routes for two remote addresses, from which the adapter connects. The kernel then tells the server that
 * address, whatever its language.
 *
 * They are routes and not addresses of the interface, because a server may also trust the addresses of its own machine.
 * They are added from outside, because a security policy may grant no capabilities within the sandbox.
 */
import { openSync } from 'node:fs'
import type { BoundLibc } from '../../base/system/libc.ts'
import { describeExit, startProcess } from '../process/start.ts'
import { closeQuietly } from '../temp-files.ts'

/**
 * Returns why the kernel has refused, or null. Throws a system error.
 *
 * @param pid a process in a sandbox that has its own network
 * @param program a descriptor of the compiled launcher, which does this job if it gets no arguments
 */
export async function addRemoteAddresses(pid: number, program: number, libc: BoundLibc): Promise<string | null> {
  const network = openSync(`/proc/${pid}/ns/net`, 'r')
  try {
    const command = { file: '/proc/self/fd/1', args: [] }
    const exit = await startProcess({ command, dir: '/', env: {}, stdio: [network, program], libc }).whenEnded()
    return exit.exitCode === 0 ? null : describeExit(exit)
  } finally {
    closeQuietly(network)
  }
}
