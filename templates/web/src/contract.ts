import { serve } from 'hp-p2p/contract'
import { dispatch } from './calls.ts'
import { admitMembers, memberCalls } from './members.ts'
import { noticeCalls } from './notices.ts'

const calls = { ...memberCalls, ...noticeCalls }

/** The page and the tests take their types from this. */
export type Calls = typeof calls

serve(dispatch(calls), { gate: admitMembers })
