export interface Layers {
  order: (string | string[])[]
  jobs: Record<string, string>
}

export const layers: Record<string, Layers>
export const limits: Record<string, { only?: string; nothingBut?: string; never?: string }>
export function namesOf(line: string | string[]): string[]
