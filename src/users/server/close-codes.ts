/**
 * Why a user's connection was closed, as the WebSocket close code; the close reason says it in words. The comments
 * become protocols/close-codes.md.
 */
export const CloseCode = {
  /** The node stops. Go to another node. */
  goingAway: 1001,
  /** The client sent something that is not a WebSocket frame. */
  protocolError: 1002,
  /** A text message is not UTF-8. Send it as binary. */
  invalidText: 1007,
  /** A message came in too many fragments. Send larger ones. */
  tooManyFragments: 1008,
  /** A message is larger than `pubmaxsize`. */
  messageTooBig: 1009,
  /** The node failed, and did not take the input that the reason names. Go to another node. */
  internalError: 1011,
  /** The helo is malformed, something else came first, or a read or call lacks a valid id. Correct the client. */
  malformedHelo: 4000,
  /** The helo answers the challenge of another connection. Connect again. */
  wrongChallenge: 4001,
  /** The signature is not of this key over this challenge, or the key is of small order. Correct the client. */
  badSignature: 4002,
  /** The challenge was not answered in time. Connect again. */
  handshakeTimeout: 4003,
  /** The node has too many unanswered challenges. Connect again. */
  tooManyHandshakes: 4004,
  /** The node has too many connections. Go to another node. */
  tooManyConnections: 4005,
  /** This address has too many connections. Close some. */
  tooManyFromAddress: 4006,
  /** This user has too many connections. Close some. */
  tooManyOfUser: 4007,
  /** Reserved. A user who sends too many messages in a minute is slowed down instead. */
  rateExceeded: 4008,
  /** This connection reads too slowly, and has lost outputs. */
  slowReader: 4009,
  /** Slow readers and senders together hold too much of the node's memory. This connection has lost outputs. */
  outOfMemory: 4010,
  /** The client did not answer pings, or a message has stalled. Connect again. */
  noAnswer: 4011,
  /** There were too many new connections, from this address or in all. Connect again after some seconds. */
  tooManyNew: 4012
} as const

export type CloseCode = (typeof CloseCode)[keyof typeof CloseCode]
