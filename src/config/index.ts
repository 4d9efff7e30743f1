export { AGREED_KEYS, AGREED_NUMBERS, agreedKeysOf } from './agreed-keys.ts'
export {
  type CreateOptions,
  closeToOthers,
  createContractDir,
  describeTaken,
  ensureContractDirs,
  isContractDir,
  NODE_DIR_MODE,
  type RekeyResult,
  replaceKey,
  settleRestoredKey,
  writeConfig
} from './create.ts'
export { findOriginalRoot, isDeployed } from './deployed.ts'
export { refuseDroppedVariables } from './dropped-variables.ts'
export { ConfigError, type ConfigErrorCode, type ConfigProblem, variableOf } from './errors.ts'
export { drawPatchSalt } from './hotpocket-keys.ts'
export { parseJsonObject } from './json.ts'
export { COMPATIBILITY_KEYS, EVERYDAY_KEYS } from './key-groups.ts'
export {
  CONFIG_KEY_NAMES,
  CONFIG_KEYS,
  type ConfigKey,
  DEFAULT_CONTRACT_ID,
  DEFAULT_HP_PORT,
  LOG_LEVELS
} from './keys.ts'
export { type LoadOptions, loadConfig } from './load.ts'
export { nearestWord } from './nearest.ts'
export {
  findLostHistory,
  LOST_HISTORY_REMEDY,
  markNetwork,
  readMark,
  refuseLostHistory,
  requireMarkedNetwork
} from './network-mark.ts'
export { contractPaths } from './paths.ts'
export { checkPorts, listPorts, tryPort } from './ports.ts'
export {
  DEFAULT_GRANTS,
  describeGrantCost,
  findUnmetNeeds,
  formatNeeds,
  type Grants,
  grantsOf,
  isNeed,
  keyOfSetting,
  NEED_KEYS,
  NETWORK_ENDS_READS,
  parseSettings,
  SETTING_KEYS,
  SETTINGS_MAX,
  toSettings
} from './program-settings.ts'
export { nameOfVariable, variablesKey } from './program-variables.ts'
export {
  adviseOnNoNode,
  explainProject,
  parseConfigText,
  readConfigText,
  readConfigValues,
  refuseHalfMoved,
  refuseLostConfig
} from './read.ts'
export { readRecoveries, writeRecoveries } from './recoveries.ts'
export { expireLocalBackups, isScratchPath, newScratchPath, removeAbandonedScratch } from './scratch-files.ts'
export { parseSecretKey } from './secret-key.ts'
export {
  applyVariables,
  keyFieldsOf,
  keyFileOf,
  readGivenKey,
  readNodeNames,
  readSetting,
  readSettings
} from './settings.ts'
export { HISTORY_MIN, isJsonObject, peerToMultiaddr } from './specs.ts'
export type { LogLevel, NodeConfig } from './types.ts'
export {
  findVariables,
  noteVariables,
  ownVariables,
  readNotedVariables,
  takeVariables,
  useVariables
} from './variables.ts'
export { explainWaiting, joiningPath, WaitingKey } from './waiting-key.ts'
