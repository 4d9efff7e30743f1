/** A live page changes under the finger, and under the keyboard's focus. These two guards cover all its buttons. */

/** Nobody has read and chosen a button that came less than this ago. */
const SETTLE_MS = 800
const FINGER_PX = 24

function onPageChange(listener: () => void): void {
  new MutationObserver(listener).observe(document.body, { subtree: true, childList: true, attributeFilter: ['open'] })
}

/** Ignores a second tap: that of a double click, and one on a button that has just moved to the place of the first. */
export function ignoreSecondTaps(): void {
  let last: { x: number; y: number; button: Element | null; movedAt: number } | null = null
  onPageChange(() => {
    if (last === null) return
    const button = document.elementFromPoint(last.x, last.y)?.closest('button') ?? null
    if (button !== last.button) last = { ...last, button, movedAt: performance.now() }
  })
  function onClick(event: MouseEvent): void {
    const { clientX: x, clientY: y, detail: clicks } = event
    // The keyboard does not aim.
    if (clicks === 0) return
    const button = (event.target as Element).closest('button')
    const hasMoved =
      last !== null && Math.hypot(x - last.x, y - last.y) < FINGER_PX && performance.now() - last.movedAt < SETTLE_MS
    if (button !== null && (hasMoved || (clicks > 1 && button.type === 'submit'))) {
      event.preventDefault()
      event.stopPropagation()
    } else last = { x, y, button, movedAt: -SETTLE_MS }
  }
  addEventListener('click', onClick, { capture: true })
  // Whoever has typed in between is not tapping twice.
  for (const type of ['input', 'keydown']) addEventListener(type, () => (last = null))
}

/** If the element with the focus is removed, the focus goes to what stood before or around it. */
export function keepFocusNear(): void {
  let focused: Element | null = null
  let near: (Element | null)[] = []
  function remember(): void {
    focused = document.activeElement
    near = []
    for (let at = focused; at?.parentElement; at = at.parentElement)
      near.push(at.previousElementSibling, at.parentElement)
  }
  addEventListener('focusin', remember)
  onPageChange(() => {
    for (const element of focused?.isConnected ? [] : near) {
      if (document.activeElement !== document.body) break
      // A control must not get it, because a second Enter would act there.
      if (!(element instanceof HTMLElement) || element.tabIndex >= 0) continue
      element.tabIndex = -1
      element.focus({ preventScroll: true })
    }
    remember()
  })
}
