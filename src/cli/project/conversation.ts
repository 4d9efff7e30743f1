import type { Message } from '../../client/frames.ts'
import { HotPocketClient, HotPocketClientError, type KeyPair } from '../../client/node.ts'
import type { Cluster } from '../devnet/cluster.ts'
import { userUrls } from '../devnet/ports.ts'
import { type Answer, answerOf, SESSION_NOTICES, UserSession } from '../user/session.ts'
import { adapterOf } from './adapters/index.ts'
import type { Project } from './project.ts'
import { ShownEvents } from './shown-events.ts'

const TIMEOUT_MS = 60_000
const READ = /^\/read(?: |$)/

/**
 * The connection through which `hp-p2p dev` sends the developer's lines to the contract, and shows answers and events.
 */
export class Conversation {
  readonly session: UserSession
  private readonly events: ShownEvents
  private readonly project: Project

  private constructor(session: UserSession, events: ShownEvents, project: Project) {
    this.session = session
    this.events = events
    this.project = project
  }

  static async open(
    cluster: Cluster,
    project: Project,
    keyPair: KeyPair | undefined,
    show: (answer: Answer) => void
  ): Promise<Conversation> {
    const options = { keyPair, notices: SESSION_NOTICES, signal: cluster.signal }
    const client = await HotPocketClient.connect(userUrls(cluster.network), options)
    const session = new UserSession(client, show, '\n', 'if-possible')
    await session.learnRate()
    return new Conversation(session, await ShownEvents.open(client, show), project)
  }

  /** Pairs each further line with its answer, which alone tells a refusal for the exit code. */
  async matchAnswers(): Promise<void> {
    await this.session.matchAnswers(TIMEOUT_MS, { asksOnce: true })
  }

  /** Sends a line, as a read if it begins with `/read`, and waits until it is answered. */
  async say(line: string, end = '\n'): Promise<void> {
    const { session } = this
    session.isCommand = adapterOf(this.project.program.manifest.settings) === 'stdio'
    if (line === '') return
    if (!READ.test(line)) {
      session.sendLine(line, end)
      return await session.waitUntilSettled(TIMEOUT_MS)
    }
    try {
      const message = line.replace(READ, '') + (session.isCommand ? end : '')
      session.show(answerOf(await session.client.read<Message>(message)))
      session.countRead('done')
    } catch (error) {
      if (!(error instanceof HotPocketClientError) || error.code !== 'contract_error') throw error
      session.show(answerOf(`error: ${error.message}`))
      session.countRead('refused')
    }
  }

  async close(): Promise<void> {
    await this.events.flush(this.session.settledSeq)
    await this.session.client.close()
  }
}
