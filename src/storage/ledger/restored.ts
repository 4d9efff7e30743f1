/** Under this name, `restore` stores the observers of the backup's manifest, for the restored node to wait for. */
export const RESTORED_META = 'restored-observers'
