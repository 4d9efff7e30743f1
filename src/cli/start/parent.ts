/** Ties a node's life to the process that has started it with an IPC channel, as `devnet` and `dev` do. */
import { exitNow } from './exit.ts'

/** The parent adds this to the environment. The channel alone will not do: a daemon's launcher closes it at once. */
export const ENDS_WITH_PARENT = { HP_ENDS_WITH_PARENT: '1' }

/** Nobody is left to kill a node whose start or stop hangs. */
const ORPHAN_MAX_MS = 60_000

/** Resolves when such a parent is gone, even if it was before this call. The process then has a limited time to end. */
export function watchParent(): Promise<void> {
  return new Promise((resolve) => {
    if (process.env.HP_ENDS_WITH_PARENT !== '1') return
    const onGone = (): void => {
      setTimeout(() => exitNow(1), ORPHAN_MAX_MS).unref()
      resolve()
    }
    // Without a channel, this is undefined.
    if (process.connected === false) return onGone()
    process.once('disconnect', onGone)
    // The listener must not keep a process alive that has failed to start.
    process.channel?.unref()
  })
}
