/** The roles, for both the contract and the page. Each may do all that the ones before it may. */
export const ROLES = ['viewer', 'editor', 'admin'] as const
export type Role = (typeof ROLES)[number]

export const ROLE_NAMES: Record<Role, string> = { viewer: 'Viewer', editor: 'Editor', admin: 'Administrator' }

export const hasRole = (member: { role: Role }, least: Role) => ROLES.indexOf(member.role) >= ROLES.indexOf(least)
