/** Writes and reads exports of ledgers and backups of whole nodes. protocols/backup.md specifies the format. */

export { backUp } from './back-up.ts'
export { backupDirectory, exportDirectory, importDirectory } from './directory.ts'
export { ArchiveError } from './errors.ts'
export { exportLedgers, importLedgers, verifyExport } from './ledger-file.ts'
export { readBackupStatus, recordBackup } from './record.ts'
export { type RestoreReport, restoreBackup } from './restore.ts'
export { type BackupParts, writeBackup } from './write-backup.ts'
