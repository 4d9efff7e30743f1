/** What `hp-p2p check` is doing, and how far it has come. The experiments write here, and the command shows it. */

export interface Activity {
  /** The step of the whole check, from 1, and how many it has. A setting that is found makes it go back. */
  step: number
  steps: number
  about: string
  /** The ledgers or requests of this activity. `total` is null if it is not known. */
  done: number
  total: number | null
}

export class Progress {
  private readonly onBegin: () => void
  activity: Activity = { step: 0, steps: 0, about: 'preparing the program', done: 0, total: null }
  /** How often a web server has been started, for ledgers and for reads. */
  starts = 0

  /** @param onBegin hears of each new activity */
  constructor(onBegin: () => void = () => {}) {
    this.onBegin = onBegin
  }

  /** The activities that follow belong to this step. */
  enter(step: number, steps: number): void {
    this.activity = { ...this.activity, step, steps }
  }

  begin(about: string, total: number | null = null): void {
    this.activity = { ...this.activity, about, done: 0, total }
    this.onBegin()
  }

  advance(): void {
    this.activity.done++
  }
}
