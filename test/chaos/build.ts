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
  client: Pick<typeof client, 'HotPocketClient' | 'wsOpener'>
  prepareContract: typeof prepareContract
  createContractDir: typeof createContractDir
}

export const OWN_BUILD: Build = {
  main: MAIN,
  wireVersion: WIRE.newest,
  client,
  prepareContract,
  createContractDir
}

/** Loads a checkout of release 0.13 or later, in which `npm run build` has run. */
export async function loadBuild(root: string): Promise<Build> {
  const dist = resolve(root, 'dist')
  const main = join(dist, 'cli/bin.cjs')
  if (!existsSync(main)) throw new Error(`${main} is missing: run \`npm ci && npm run build\` in ${root}`)
  const load = <Module>(file: string): Promise<Module> => import(pathToFileURL(join(dist, file)).href)
  return {
    main,
    wireVersion: (await load<{ WIRE: typeof WIRE }>('base/model/wire.js')).WIRE.newest,
    client: await load<Build['client']>('library/client.js'),
    prepareContract: (await load<Pick<Build, 'prepareContract'>>('cli/devnet/contract.js')).prepareContract,
    createContractDir: (await load<Pick<Build, 'createContractDir'>>('config/index.js')).createContractDir
  }
}
