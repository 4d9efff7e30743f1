/** All that the node and the commands know of an adapter: its options, and the files that it adds to a program. */
export { adaptedOf, toArguments } from './arguments.ts'
export { FOLDER_MARK, RECORD, SEED_DATA } from './data.ts'
export { listLateHabits } from './http/save-habits.ts'
export { findCoveredData } from './local.ts'
export {
  ADAPTER_FILE,
  type AdaptedCommand,
  type AdapterName,
  type AdapterOptions,
  budgetMsOf,
  DEFAULT_OPTIONS,
  describeIdleOptions,
  MIRROR_FOLDER,
  OPTION_NAMES,
  openRequestsOf
} from './options.ts'
export { checkAdapter, findGeneration } from './release.ts'
