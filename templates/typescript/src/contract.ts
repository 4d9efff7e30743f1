import { Refusal, serve } from 'hp-p2p/contract'
import * as v from 'valibot'

// The build bundles valibot, as it does any package that you install and import.
const Add = v.tuple([v.literal('add'), v.pipe(v.string(), v.digits(), v.toNumber(), v.minValue(1), v.maxValue(1000))])

// Every node calls this for each message. The result is the user's answer.
serve((request, { state }) => {
  const total = state.get<number>('total', 0)
  if (request.text === 'get') return total

  const words = v.safeParse(Add, request.text.split(' '))
  if (!words.success) throw new Refusal('send "add <1 to 1000>" or "get"')
  const [, amount] = words.output
  state.set('total', total + amount)
  console.log(`${request.user.slice(0, 8)} adds ${amount}`)
  return total + amount
})
