/** Describes how two results differ. */

export { type AgreedContent, describeAgainstAgreed, listChanges } from './agreed.ts'
export { CAUSES, type Cause, USUAL_CAUSES } from './causes.ts'
export {
  type Comparison,
  compareBytes,
  compareResults,
  type Difference,
  describeComparison,
  escapeText
} from './compare.ts'
export { BLOCKS_MAX, CHANGES_MAX, ITEM_KINDS, ITEMS, LocalResult, type Result, type ResultParts } from './result.ts'
