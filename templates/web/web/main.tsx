import { createRoot } from 'react-dom/client'
import { useLive } from './live.js'
import { api } from './network.js'
import { Account, Form } from './parts.js'

function App() {
  const { value: total, problem } = useLive('get')
  return (
    <>
      <h1>Total: {total}</h1>
      <p role="alert">{problem}</p>
      <Form button="Add one" run={() => api.request('add', 1)} />
      <Account />
    </>
  )
}

createRoot(document.getElementById('app')!).render(<App />)
