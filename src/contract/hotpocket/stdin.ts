/** Encodes what a `hotpocket` contract is given: the JSON object on standard input, and the file with all inputs. */

import type { PublicKey } from '../../base/model/index.ts'
import type { Execution, RunnerOptions } from '../types.ts'

const INPUTS_FD = 3
export const CONTROL_FD = 4
export const NPL_FD = 5
/** C contracts map the inputs, and may cast their starts to any type. */
const INPUT_ALIGNMENT = 8
/** The release of HotPocket whose interface this is. */
const HP_VERSION = '0.6.4'

export interface EncodedExecution {
  stdin: Uint8Array
  /** The content of the file that holds all inputs. */
  inputs: Uint8Array
  /** The users in the order of their output descriptors, which follow all other descriptors. */
  users: PublicKey[]
}

/** @param activeOn when each validator was last seen, ms since the epoch */
export function encodeExecution(
  execution: Execution,
  { publicKey, secretKey, contractId = '', readOnly }: RunnerOptions,
  activeOn: ReadonlyMap<PublicKey, number>
): EncodedExecution {
  const readonly = readOnly !== undefined
  const firstOutput = (readonly ? CONTROL_FD : NPL_FD) + 1
  const users = [...execution.users].sort((a, b) => (a.key < b.key ? -1 : 1))
  const inputs = Buffer.alloc(users.flatMap((user) => user.inputs).reduce((sum, input) => sum + roomOf(input), 0))
  let end = 0
  const place = (input: Uint8Array): [offset: number, length: number] => {
    const offset = end
    inputs.set(input, offset)
    end += roomOf(input)
    return [offset, input.length]
  }
  const text = JSON.stringify({
    hp_version: HP_VERSION,
    contract_id: contractId,
    public_key: `ed${publicKey}`,
    private_key: secretKey === undefined ? '' : `ed${Buffer.from(secretKey).toString('hex')}`,
    timestamp: readonly ? 0 : execution.timeMs,
    readonly,
    ...(!readonly && { lcl_seq_no: execution.seq, lcl_hash: execution.lcl, npl_fd: NPL_FD }),
    control_fd: CONTROL_FD,
    user_in_fd: INPUTS_FD,
    users: Object.fromEntries(
      users.map((user, index) => [`ed${user.key}`, [firstOutput + index, ...user.inputs.map(place)]])
    ),
    unl: Object.fromEntries(execution.unl.map((key) => [`ed${key}`, { active_on: activeOn.get(key) ?? 0 }]))
  })
  return { stdin: Buffer.from(text), inputs, users: users.map(({ key }) => key) }
}

/** At least one zero byte follows each input, because C contracts read inputs as strings. */
const roomOf = ({ length }: Uint8Array): number => length + INPUT_ALIGNMENT - (length % INPUT_ALIGNMENT)
