/** Returns the name of the systemd service that this process runs as. Its unit, cfg/hp-p2p@.service, passes it on. */
export const ownServiceName = (): string | undefined => process.env.HP_P2P_SERVICE || undefined

/** The unit of a service with a domain sets this. It describes the machine, so it is no key that a backup would keep. */
export const PROXIED_VARIABLE = 'HP_P2P_PROXIED'
/** Where such a service serves its users, for Caddy alone. */
export const PROXIED_HOST = '127.0.0.1'

export const isServiceProxied = (): boolean => process.env[PROXIED_VARIABLE] === '1'
