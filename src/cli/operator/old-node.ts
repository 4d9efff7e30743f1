/** During an upgrade, a command may meet a node that still runs release 0.12. */
import { AdminError, adminRequest } from '../../operator/admin-api/index.ts'

export async function runsOldRelease(dir: string): Promise<boolean> {
  return (await adminRequest(dir, '/v1/status')).version.startsWith('0.12.')
}

/** For the `catch` of a request whose route such a node lacks. */
export const explainOldNode = (remedy: string) => (error: unknown) => {
  if (!(error instanceof AdminError) || error.code !== 'not-found') throw error
  throw new AdminError(error.code, `the node runs release 0.12: restart it with this release, or ${remedy}`)
}

/** For a request with which such a node would lose what this release keeps. */
export async function refuseOldNode(dir: string, lost: string): Promise<void> {
  if (await runsOldRelease(dir))
    throw new AdminError('refused', `the node runs release 0.12, which may lose ${lost}: restart it with this release`)
}
