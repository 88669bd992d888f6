/**
 * Decides how fast time passes in the interactive cluster (`TouchFigure`). Messages travel slowly enough for
 * the visitor to click them, long waits pass quickly, and time stands still when nothing more will happen.
 */
import { isLeaderless } from '../../../../protocol/replication.ts'
import type { Board } from '../board/board.ts'
import { isCoordinatorMessage } from '../board/view.ts'
import { describeRepair, hasOpenOperation, isVisitorHoldingMessage } from './situation.ts'

/** Returns the virtual time that passes in one unit of real time, or 0 if time should stand still. */
export type Pacer = (board: Board) => number

/** The virtual time that passes in one unit of real time, in each situation. */
const SPEEDS = {
  /** A drawn message travels between two servers. */
  betweenServers: 1 / 90,
  /** A drawn message travels between a server and a client. */
  withClient: 1 / 40,
  /** No drawn message travels, but one may follow within `FOLLOW_UP_MS`. */
  betweenMessages: 0.25,
  /** A client repeats its request during a repair. */
  retry: 0.2,
  /** Only a timeout can cause the next message. */
  waiting: 2,
  stopped: 0,
}
/** After the last message, a disk or a timer may still cause the next one within this time. */
const FOLLOW_UP_MS = 60
/** During a repair, a client's message counts as a retry from this long after the visitor's last action. */
const FIRST_ATTEMPT_MS = 150
/** A leaderless server needs up to this long to give up on a held message, and to ask another member. */
const LEADERLESS_RETRY_MS = 600
/** This long after the visitor's last action, time stops even if an operation or a repair is unfinished. */
const WAIT_MAX_MS = 40_000

export function createPacer(): Pacer {
  /** The last time at which a message was moving. */
  let lastMovementMs = 0
  return ({ view, options, actions }) => {
    const { atMs } = view
    const lastActionMs = actions.at(-1)?.atMs ?? 0
    const messages = view.messages.filter((message) => !message.routine && !isCoordinatorMessage(message))
    const moving = messages.filter(({ held }) => held === null)
    // Messages with the tone `other` are drawn only in the detailed view, so they do not slow time down.
    const drawn = moving.filter(({ tone }) => tone !== 'other')
    if (moving.length > 0) lastMovementMs = atMs
    const isChain = !isLeaderless(options.replication)
    const isRepairing = isChain && describeRepair(view, options.replicationFactor) !== null

    if (drawn.some(({ plane }) => plane === 'chain')) return SPEEDS.betweenServers
    // A client repeats its request again and again during a repair. To watch each attempt would take minutes.
    if (drawn.length > 0)
      return isRepairing && atMs - lastActionMs > FIRST_ATTEMPT_MS ? SPEEDS.retry : SPEEDS.withClient

    // The last movement lies in the future if the visitor has gone back in time.
    const quietMs = atMs - Math.max(Math.min(lastMovementMs, atMs), lastActionMs)
    if (quietMs < FOLLOW_UP_MS) return SPEEDS.betweenMessages

    // Time stops while a message is held. Otherwise the servers would conclude that its link is broken.
    if (isVisitorHoldingMessage(view)) {
      // It goes on briefly if a link is still opening, or if a leaderless server may ask another member.
      const isConnecting = messages.some(({ held }) => held === 'connecting')
      const expectsProgress = isConnecting || (!isChain && hasOpenOperation(view))
      return expectsProgress && quietMs < LEADERLESS_RETRY_MS ? SPEEDS.waiting : SPEEDS.stopped
    }
    const isWaiting = hasOpenOperation(view) || isRepairing
    return isWaiting && atMs - lastActionMs < WAIT_MAX_MS ? SPEEDS.waiting : SPEEDS.stopped
  }
}
