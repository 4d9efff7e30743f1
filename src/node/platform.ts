/** How a node reaches beyond its process. The simulator passes a platform of its own to `openNode`. */

import { acquireNodeLock } from '../base/system/directory-lock.js'
import { ENGINE_PLATFORM } from '../engine/replication/open.js'
import { openNetwork } from '../network/network.js'
import { createAdminServer } from '../operator/admin-api/index.js'
import type { UserServerOptions } from '../users/server/types.js'
import { UserServer } from '../users/server/user-server.js'

export const NATIVE_PLATFORM = {
  ...ENGINE_PLATFORM,
  lockDirectory: (dir: string) => acquireNodeLock(dir),
  openNetwork,
  createUserServer: (options: UserServerOptions) => new UserServer(options),
  createAdminServer
}

export type Platform = typeof NATIVE_PLATFORM
