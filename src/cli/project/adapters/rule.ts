/** The form of the rules by which a deploy adds adapter options (inherit.ts). */
import type { AdaptedCommand, AdapterOptions } from '../../../adapters/options.js'

/** What a deploy knows of the network, from the node that it asks. */
export interface Network {
  /** That node's bin/ holds the program in force. */
  dir: string
  wireVersion: number
  /** True if a validator lacks the agreed world, or is not connected to tell. */
  lacksWorld: boolean
}

export interface Deploy extends Network {
  /** The command in force, or null if it has no adapter. */
  old: AdaptedCommand | null
  /** The release of its adapter, as a minor version. */
  release: number
  hasSameAdapter: boolean
  /** True if no file changes, other than those that the commands add. */
  hasSameFiles: boolean
}

export interface Ruling {
  /** Undefined removes an option. */
  options?: { [Key in keyof AdapterOptions]?: AdapterOptions[Key] | undefined }
  notes?: string[]
}

export type Rule = (now: AdaptedCommand, deploy: Deploy) => Ruling | Promise<Ruling>
