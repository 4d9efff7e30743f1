/** The numbers of the agreed config, which a quorum can set. */
import type { ConfigNumber, ConsensusConfig } from './config.ts'
import { WIRE, wireOf } from './wire.ts'

/** The value in force. Releases before `strictAnswers` knew only strict answers. */
export function numberOf(config: ConsensusConfig, name: ConfigNumber): number {
  if (name !== 'strictAnswers') return config[name]
  return wireOf(config) < WIRE.strictAnswers ? 1 : (config.strictAnswers ?? 0)
}

export function withNumber(config: ConsensusConfig, name: ConfigNumber, value: number): ConsensusConfig {
  if (name !== 'strictAnswers') return { ...config, [name]: value }
  const { strictAnswers: _, ...others } = config
  return value === 0 ? others : { ...others, strictAnswers: value }
}
