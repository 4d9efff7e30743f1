import { serve } from 'hp-p2p/contract'
import { dispatch } from './calls.js'
import { memberCalls } from './members.js'
import { noticeCalls } from './notices.js'

const calls = { ...memberCalls, ...noticeCalls }

/** The page and the tests take their types from this. */
export type Calls = typeof calls

serve(dispatch(calls))
