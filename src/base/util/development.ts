/** `dev` and `devnet` add this to their nodes' environment. All users of such a node are the program's developer. */
export const IN_DEVELOPMENT = { HP_IN_DEVELOPMENT: '1' }

export const isInDevelopment = (): boolean => process.env.HP_IN_DEVELOPMENT === '1'
