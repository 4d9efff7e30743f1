export { AGREED_KEYS, AGREED_NUMBERS, agreedKeysOf } from './agreed-keys.js'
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
} from './create.js'
export { findOriginalRoot, isDeployed } from './deployed.js'
export { ConfigError, type ConfigErrorCode, type ConfigProblem, variableOf } from './errors.js'
export { parseJsonObject } from './json.js'
export { COMPATIBILITY_KEYS, EVERYDAY_KEYS } from './key-groups.js'
export {
  CONFIG_KEY_NAMES,
  CONFIG_KEYS,
  type ConfigKey,
  DEFAULT_CONTRACT_ID,
  DEFAULT_HP_PORT,
  LOG_LEVELS
} from './keys.js'
export { type LoadOptions, loadConfig } from './load.js'
export { nearestWord } from './nearest.js'
export {
  findLostHistory,
  LOST_HISTORY_REMEDY,
  markNetwork,
  refuseLostHistory,
  requireMarkedNetwork
} from './network-mark.js'
export { contractPaths } from './paths.js'
export { checkPorts, listPorts, tryPort } from './ports.js'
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
} from './program-settings.js'
export { nameOfVariable, variablesKey } from './program-variables.js'
export {
  adviseOnNoNode,
  explainProject,
  parseConfigText,
  readConfigText,
  readConfigValues,
  refuseHalfMoved,
  refuseLostConfig
} from './read.js'
export { readRecoveries, writeRecoveries } from './recoveries.js'
export { expireLocalBackups, isScratchPath, newScratchPath, removeAbandonedScratch } from './scratch-files.js'
export { parseSecretKey } from './secret-key.js'
export {
  applyVariables,
  keyFieldsOf,
  keyFileOf,
  readGivenKey,
  readNodeNames,
  readSetting,
  readSettings
} from './settings.js'
export { HISTORY_MIN, isJsonObject, peerToMultiaddr } from './specs.js'
export type { LogLevel, NodeConfig } from './types.js'
export {
  findVariables,
  noteVariables,
  ownVariables,
  readNotedVariables,
  takeVariables,
  useVariables
} from './variables.js'
export { explainWaiting, joiningPath, WaitingKey } from './waiting-key.js'
