import { formerStoredKeys, fromRecoveryPhrase, storeKey, toRecoveryPhrase } from './hp-client.js'

/** The key that was there is not lost: `formerStoredKeys` returns it from now on. */
function switchTo(keyPair) {
  storeKey(keyPair)
  location.reload()
}

/** Lets the user write the key down, and be the same user on another device or at another node's address. */
export function offerRecovery(keyPair) {
  const [phrase, form] = [document.querySelector('#phrase'), document.querySelector('#restore')]
  phrase.addEventListener('toggle', () => {
    phrase.querySelector('code').textContent = phrase.open ? toRecoveryPhrase(keyPair) : ''
  })
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    try {
      switchTo(fromRecoveryPhrase(form.querySelector('textarea').value))
    } catch (error) {
      form.querySelector('.error').textContent = error.message
    }
  })
  for (const former of formerStoredKeys()) {
    const button = document.createElement('button')
    button.textContent = `Switch back to ${former.publicKey.slice(0, 8)}`
    button.addEventListener('click', () => switchTo(former))
    form.after(button)
  }
  document.querySelector('#key').hidden = false
}
