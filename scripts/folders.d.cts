export interface Part {
  name: string
  job: string
  imports: string[]
  isPure?: boolean
  usesNodeJs?: boolean
}

export interface Layers {
  order: (string | string[])[]
  jobs: Record<string, string>
}

export const parts: Part[]
export const groups: Record<string, string>
export const layers: Record<string, Layers>
export function namesOf(line: string | string[]): string[]
export function foldersOf(layers: Layers): string[]
