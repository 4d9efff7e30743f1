/** What the comparison of two machines knows of adapted programs. The command starts their check in find-settings.ts. */
export { Browser, responseOf } from './browser.ts'
export { describeWritten, proposeDisposable } from './disposable.ts'
export { type Need, proposeLocal, type Settings, TIMED_OUT } from './needs.ts'
export { takePrinted } from './server-starts.ts'
export { checkServerStatus, describeUnchecked } from './web-notes.ts'
