/** Returns the name of the systemd service that this process runs as. Its unit, cfg/hp-p2p@.service, passes it on. */
export const ownServiceName = (): string | undefined => process.env.HP_P2P_SERVICE || undefined
