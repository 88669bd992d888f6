import type { KvInput, KvOutput } from '../../../sim/checker/operations.ts'

/**
 * One picture of a stage: machines in a row, what each holds, what travels between them, and a sentence. Data
 * only; the page draws it.
 */
export interface StageFrame {
  readonly caption: string
  /** `Raft §5.4.1`; null where nobody but us is to be cited. */
  readonly cites: string | null
  /** The nodes in the order in which they stand. Every frame of a scenario has the same ids. */
  readonly nodes: readonly StageNode[]
  readonly arrows: readonly StageArrow[]
  /** Tells whether the frame shows a failure (`bad`), a cure (`good`), or neither. */
  readonly tone: StageTone
  /** Operations of clients so far, for a space-time diagram beneath; empty where the stage has no clients. */
  readonly operations: readonly StageOperation[]
}

/** The parts of a frame that a scene may name. Default: no arrows, a plain tone, and nothing cited. */
export type Drawn = Partial<Pick<StageFrame, 'arrows' | 'tone' | 'cites'>>

export type StageTone = 'plain' | 'good' | 'bad'

export interface StageNode {
  readonly id: string
  /** `leader`, `primary`, `client`. */
  readonly role: string
  readonly state: 'up' | 'down' | 'cut-off'
  /** Raft's term; null on other stages. */
  readonly term: number | null
  /** Slots of a log, first one first. Empty where it has none. */
  readonly slots: readonly StageSlot[]
  /** Slots that it threw away in this frame: to be shown struck out. */
  readonly dropped: readonly StageSlot[]
  /** The things that it knows or holds, a line each: `x = 2`. */
  readonly notes: readonly string[]
}

export interface StageSlot {
  /** The number of its first slot, counted from 1. */
  readonly index: number
  readonly text: string
  /** `new`: arrived in this frame. `snapshot`: its place is taken by a snapshot. */
  readonly mark: 'plain' | 'committed' | 'new' | 'snapshot'
}

export interface StageArrow {
  readonly from: string
  readonly to: string
  readonly label: string
  /** The message in its own words, for hover and for screen readers. */
  readonly fields: readonly string[]
  readonly outcome: 'delivered' | 'lost' | 'refused'
}

/**
 * Called in frame `from`, answered in frame `to` (counted from 0); `to` and `output` null: no answer so far.
 */
export interface StageOperation {
  readonly client: string
  /** `put x = 1`, `get x`. */
  readonly text: string
  readonly input: KvInput
  readonly output: KvOutput | null
  readonly from: number
  readonly to: number | null
}

/**
 * Orders the messages of one picture. A message leaves once its sender has received all that was sent to it
 * before in this picture.
 *
 * @returns the turn of each message, counted from 0.
 */
export function roundsOf(arrows: readonly Pick<StageArrow, 'from' | 'to'>[]): readonly number[] {
  const free = new Map<string, number>()
  return arrows.map(({ from, to }) => {
    const round = free.get(from) ?? 0
    free.set(to, Math.max(free.get(to) ?? 0, round + 1))
    return round
  })
}
