import { resolve } from 'node:path'

/** Returns the absolute paths of the parts of a node directory. */
export function contractPaths(dir: string) {
  const at = (...parts: string[]) => resolve(dir, ...parts)
  return {
    dir: at(),
    bin: at('bin'),
    cfg: at('cfg'),
    config: at('cfg', 'hp.cfg'),
    /** The name of hp.cfg while `service install` moves the node, so that neither copy can run. */
    movingConfig: at('cfg', 'hp.cfg.moving'),
    /** The users for whom the node acts, with their keys. */
    integrations: at('cfg', 'integrations.json'),
    /** The network that the directory belongs to. It must outlast a loss of hist/. */
    networkMark: at('cfg', 'network-id'),
    /** A copy of `environment`, which counts only after a loss of hist/. */
    environmentCopy: at('cfg', 'environment-copy'),
    hist: at('hist'),
    state: at('state'),
    log: at('log'),
    /** Holds a folder of logs for each runner of reads. */
    readLogs: at('log', 'reads'),
    /** The LevelDB of the ledgers. */
    ledgers: at('hist', 'ledgers'),
    /** The LevelDB of the peer store. */
    peers: at('hist', 'peers'),
    /** The path prefix of the journal files, which record what this node has signed. */
    journal: at('hist', 'journal'),
    /** Conflicting messages that validators have signed. */
    evidence: at('hist', 'evidence'),
    snapshot: at('hist', 'state'),
    /** The deployed programs, by hash. */
    programs: at('hist', 'programs'),
    /** Holds the original bin/ while a deployed program takes its place. */
    originalProgram: at('hist', 'programs', 'original'),
    /** This file exists while bin/ belongs to a deployed program. */
    deployedMark: at('hist', 'programs', 'deployed'),
    /** Records the last ledger whose outputs were delivered to users. */
    delivered: at('hist', 'delivered'),
    /** The backups that the console makes. */
    backups: at('hist', 'backups'),
    /** Says when the last backup succeeded, and whether one has failed since. */
    lastBackup: at('hist', 'last-backup'),
    /** Says the same of the copies on another machine, and which of them have been read back. */
    lastCopy: at('hist', 'last-copy'),
    /** The command that copies backups locks this file. */
    copyLock: at('hist', 'copy.lock'),
    /** Remembers which folders for backups lie on other disks. */
    backupDisks: at('hist', 'backup-disks'),
    /** The unit of the nightly backup writes this file when it fails. */
    failedBackup: at('hist', 'failed-backup'),
    /** The variables with which the node last started, for commands that run without them. */
    environment: at('hist', 'environment'),
    /** Exists while a node that was restored as an open one cannot tell whether its network still is. */
    restoredOpen: at('hist', 'restored-open'),
    /** The host's name when the directory was made. It is the default of `name`. */
    defaultName: at('hist', 'name'),
    /** The last execution in format 1. The first start moves it into the ledger store. */
    lastRun: at('hist', 'last-run')
  }
}
