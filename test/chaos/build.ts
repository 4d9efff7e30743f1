import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { WIRE } from '../../src/base/model/wire.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import * as client from '../../src/client/node.ts'
import { createContractDir } from '../../src/config/index.ts'
import { MAIN } from '../helpers/node-process.ts'

/** The copy of hp-p2p under test. It makes the nodes' directories too, because another release may not understand ours. */
export interface Build {
  /** The program `hp-p2p`. */
  main: string
  wireVersion: number
  hasIntegrations: boolean
  sharesIntegrations: boolean
  client: Pick<typeof client, 'HotPocketClient' | 'wsOpener'>
  prepareContract: typeof prepareContract
  createContractDir: typeof createContractDir
}

export const OWN_BUILD: Build = {
  main: MAIN,
  wireVersion: WIRE.newest,
  hasIntegrations: true,
  sharesIntegrations: true,
  client,
  prepareContract,
  createContractDir
}

/** Loads a checkout of release 0.3 or later, in which `npm run build` has run. */
export async function loadBuild(root: string): Promise<Build> {
  const dist = resolve(root, 'dist')
  const main = join(dist, 'cli/bin.cjs')
  if (!existsSync(main)) throw new Error(`${main} is missing: run \`npm ci && npm run build\` in ${root}`)
  // Up to release 0.7, the modules lay one folder higher.
  const pathOf = (file: string): string => join(dist, existsSync(join(dist, file)) ? file : file.replace(/^\w+\//, ''))
  const load = <Module>(file: string): Promise<Module> => import(pathToFileURL(pathOf(file)).href)
  // Releases 0.8 to 0.11 have the configuration inside the engine.
  const config = existsSync(join(dist, 'config')) ? 'config/index.js' : 'engine/config/index.js'
  return {
    main,
    wireVersion: (await load<{ WIRE: typeof WIRE }>('base/model/wire.js')).WIRE.newest,
    hasIntegrations: existsSync(join(dist, 'users/integrations')),
    sharesIntegrations: existsSync(join(dist, 'users/webhooks/failover.js')),
    client: await load<Build['client']>('library/client.js'),
    prepareContract: (await load<Pick<Build, 'prepareContract'>>('cli/devnet/contract.js')).prepareContract,
    createContractDir: (await load<Pick<Build, 'createContractDir'>>(config)).createContractDir
  }
}
