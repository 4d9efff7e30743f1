/**
 * Both sides of the protocol `settings`. It returns the settings of the program that a peer runs, such as the resources
 * that it asks for, so that a joining node's operator can grant or deny them before any file is fetched.
 */

import { decodeCanonical } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { SETTINGS_MAX } from '../../config/index.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import type { Network } from '../../network/index.ts'
import { checkSettings } from '../programs/manifest.ts'

/** This is enough for the largest number of settings, each with a path of the greatest length. */
const ANSWER_BYTES = 2 * 1024 * 1024
const LIMITS = { maxRequestBytes: 16, maxResponseBytes: ANSWER_BYTES, rateLimit: { perSecond: 1, burst: 5 } }

export async function serveSettings(network: Network, current: () => string[]): Promise<void> {
  await network.handle(JOIN_SERVICES.settings, 1, LIMITS, async () =>
    pb.ProgramSettings.encode({ settings: current() })
  )
}

/** @throws NodeError */
export async function askForSettings(network: Network, peer: PublicKey, signal: AbortSignal): Promise<string[]> {
  try {
    const options = { signal, maxResponseBytes: ANSWER_BYTES }
    const answer = await network.request(peer, JOIN_SERVICES.settings, new Uint8Array(), options)
    const format = { maxBytes: ANSWER_BYTES, name: 'settings', limits: { settings: SETTINGS_MAX } }
    return checkSettings(decodeCanonical(pb.ProgramSettings, answer, format).settings)
  } catch (error) {
    signal.throwIfAborted()
    throw new NodeError(`the node did not say what its program needs: ${messageOf(error)}`)
  }
}
