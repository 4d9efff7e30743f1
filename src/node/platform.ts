/** How a node reaches beyond its process. The simulator passes a platform of its own to `openNode`. */

import { acquireNodeLock } from '../base/system/directory-lock.ts'
import { ENGINE_PLATFORM } from '../engine/replication/open.ts'
import { openNetwork } from '../network/network.ts'
import { createAdminServer } from '../operator/admin-api/index.ts'
import type { UserServerOptions } from '../users/server/types.ts'
import { UserServer } from '../users/server/user-server.ts'

export const NATIVE_PLATFORM = {
  ...ENGINE_PLATFORM,
  lockDirectory: (dir: string) => acquireNodeLock(dir),
  openNetwork,
  createUserServer: (options: UserServerOptions) => new UserServer(options),
  createAdminServer
}

export type Platform = typeof NATIVE_PLATFORM
