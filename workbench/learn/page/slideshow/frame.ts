import type { KvInput, KvOutput } from '../../../sim/checker/operations.ts'
import type { MessageLook } from '../drawing/picture.ts'

/**
 * One frame of a slideshow: its nodes, their state, the messages between them, and a caption. It is plain
 * data, which the page draws.
 */
export interface SlideshowFrame {
  readonly caption: string
  /** A citation such as `Raft §5.4.1`, or null if no paper applies. */
  readonly cites: string | null
  /** The nodes from left to right. Every frame of a slideshow has the same ids. */
  readonly nodes: readonly SlideshowNode[]
  readonly arrows: readonly SlideshowMessageArrow[]
  /** The connections that are drawn, such as that of a client's session. */
  readonly links: readonly SlideshowLink[]
  /** The waves that lead to this frame, if the slideshow knows the state before each of them. */
  readonly waves?: readonly SlideshowWave[]
  /** Whether the `nextIndexes` of the nodes are drawn. Default: false. */
  readonly showsNextIndex?: boolean
  /** Whether the frame shows a failure (`bad`), its fix (`good`), or neither. */
  readonly tone: GoodBadOrPlainTone
  /**
   * The client operations so far, for the space-time diagram below the picture. Empty if the slideshow has
   * no clients.
   */
  readonly operations: readonly SlideshowClientOperation[]
}

export interface SlideshowLink {
  readonly from: string
  readonly to: string
  readonly isCut: boolean
}

/** A part of a frame's animation, in which some messages travel at the same time, or in which time passes. */
export interface SlideshowWave {
  /** The state before this wave. */
  readonly nodes: readonly SlideshowNode[]
  readonly arrows: readonly SlideshowMessageArrow[]
  /** The ticks that pass at each node. */
  readonly ticks: Readonly<Record<string, number>>
}

/** The optional parts of a frame. Default: no arrows, a plain tone, and no citation. */
export type SlideshowFrameOptions = Partial<Pick<SlideshowFrame, 'arrows' | 'tone' | 'cites'>>

export type GoodBadOrPlainTone = 'plain' | 'good' | 'bad'

/** A box in the picture: a server, a coordinator, a manager or a client. It is not a `catenary node`. */
export interface SlideshowNode {
  readonly id: string
  /** A label such as `leader`, `primary` or `client`. */
  readonly role: string
  readonly state: 'up' | 'down' | 'cut-off'
  /** The Raft term, or null in slideshows without Raft. */
  readonly term: number | null
  /** The entries of the node's log, oldest first. Empty if it has no log. */
  readonly log: readonly SlideshowLogEntry[]
  /** The log entries that the node has just deleted. They are drawn struck out. */
  readonly deletedEntries: readonly SlideshowLogEntry[]
  /** The values of the key x that the node holds. */
  readonly values: readonly SlideshowValue[]
  /** Lines of text that describe the node's state, such as `has the lock`. */
  readonly notes: readonly string[]
  /** The election timer of a Raft server that does not lead, in ticks. */
  readonly timer?: { readonly elapsed: number; readonly timeout: number }
  /** For each Raft leader, the index of the next entry that it will send to this node. */
  readonly nextIndexes?: readonly { readonly leader: string; readonly index: number }[]
  /** The tree of a coordinator, sorted by path. */
  readonly znodes?: readonly SlideshowZnode[]
}

export interface SlideshowValue {
  /** The value, or null if its place is empty. */
  readonly value: string | null
  /** Where the value is, such as `disk`. */
  readonly place?: string
  readonly isDirty?: boolean
  /** A short text that is shown with the value, such as `tag 2`. */
  readonly note?: string
}

export interface SlideshowZnode {
  readonly path: string
  /** The znode's data, or null for a znode that does not exist, but is watched or has just been deleted. */
  readonly value: string | null
  /** The znode's dataVersion, or null if the slideshow does not show it. */
  readonly dataVersion: number | null
  /** The client whose session owns this ephemeral znode, or null if the znode is not ephemeral. */
  readonly owner: string | null
  /** The clients that watch the znode at this coordinator. */
  readonly watchers: readonly string[]
}

export interface SlideshowLogEntry {
  /** The log index of the entry, counted from 1. */
  readonly index: number
  /** The text in the entry's box. For a Raft server, it is the entry's term. */
  readonly text: string
  /** `open`: the node does not know the entry to be committed. `snapshot`: a snapshot has replaced it. */
  readonly mark: 'open' | 'committed' | 'snapshot'
}

export interface SlideshowMessageArrow extends MessageLook {
  readonly from: string
  readonly to: string
  readonly label: string
  /** The name that is written beside the message, if there is room, such as `RequestVote`. */
  readonly name?: string | undefined
  /** The fields of the message, for the tooltip and for screen readers. */
  readonly fields: readonly string[]
  readonly outcome: 'delivered' | 'lost' | 'refused'
}

/**
 * An operation that is called in frame `from` and answered in frame `to` (counted from 0). `to` and `output`
 * are null while it has no answer.
 */
export interface SlideshowClientOperation {
  readonly client: string
  /** A description such as `put x = A` or `get x`. */
  readonly text: string
  readonly input: KvInput
  readonly output: KvOutput | null
  readonly from: number
  readonly to: number | null
}

/**
 * Groups messages into waves that are animated one after another, so that a reply follows its request. A
 * message leaves in the first wave after its sender has received all that precede it in `arrows`.
 *
 * @returns the wave of each message, counted from 0.
 */
export function assignWavesToMessages(
  arrows: readonly Pick<SlideshowMessageArrow, 'from' | 'to'>[],
): readonly number[] {
  const nextWaveByNode = new Map<string, number>()
  return arrows.map(({ from, to }) => {
    const wave = nextWaveByNode.get(from) ?? 0
    nextWaveByNode.set(to, Math.max(nextWaveByNode.get(to) ?? 0, wave + 1))
    return wave
  })
}
