import { findSandboxLack as probe, type SandboxMode } from '../../src/contract/index.ts'

let probing: Promise<string | null> | undefined

/** Returns why this machine has no sandbox, or null. */
export async function findSandboxLack(): Promise<string | null> {
  probing ??= probe()
  // The commands for each system are too long for the summary of skipped tests.
  return (await probing)?.replace(/: (install it|allow user namespaces).*/, '') ?? null
}

/** The mode for a test that uses the sandbox where it works. */
export const findBestSandbox = async (): Promise<SandboxMode> => ((await findSandboxLack()) === null ? 'on' : 'off')

/** The keys of hp.cfg without which no node starts on this machine. */
export const findSandboxKeys = async (): Promise<object> =>
  (await findSandboxLack()) === null ? {} : { sandbox: 'off' }
