import { wireOf } from '../../src/base/model/wire.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import type { NodeProcess } from './node-process.ts'

export const PAUSE_MS = 100
export const wireAt = async ({ dir }: NodeProcess) => wireOf((await adminRequest(dir, '/v1/config')).agreed)
export const lacking = (commit: string) => `this clone lacks commit ${commit}: \`git fetch --unshallow\` brings it`
