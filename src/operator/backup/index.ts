/** Writes and reads exports of ledgers and backups of whole nodes. protocols/backup.md specifies the format. */

export { backUp } from './back-up.js'
export { backupDirectory, exportDirectory, importDirectory } from './directory.js'
export { ArchiveError } from './errors.js'
export { exportLedgers, importLedgers, verifyExport } from './ledger-file.js'
export { readBackupStatus, recordBackup } from './record.js'
export { type RestoreReport, restoreBackup } from './restore.js'
export { type BackupParts, writeBackup } from './write-backup.js'
