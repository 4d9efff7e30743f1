/** What the commands call to put a program under an adapter, and to deploy it. */
export {
  ADAPTER_HINT,
  adapterOf,
  describeHiddenSettings,
  hintOnSilence,
  mayNeedAdapter,
  remedyUnder
} from './advice.ts'
export { withBytecode } from './bytecode.ts'
export { describeChangedDefaults } from './changed-defaults.ts'
export {
  type AdapterChoice,
  type AdapterFlags,
  acceptDefaultsOption,
  adapterOption,
  adapterOptionsOption,
  binargsOption,
  isAdapter,
  readAdapterOptions,
  splitWords
} from './choice.ts'
export { markFolders, readDataPaths, withEmptyFolders } from './data.ts'
export { addDeployOptions } from './deploy-options.ts'
export { findLoneProgram } from './lone-program.ts'
export { adviseOnFolder, adviseOnNeighbours } from './own-folder.ts'
export { moveSeedDataToState, withoutSpentData } from './strip-seed-data.ts'
export { beginTimes, type Network } from './times-rule.ts'
export { type Adapter, mergeListings, refuseHiddenBinary, unwrap, wrap } from './wrap.ts'
