/**
 * One chapter of the guide, as the page's left side shows it. The text is docs/guide/<id>.md; the rest is
 * here: a question to predict, and scenarios that run with one click. The scenario that fails comes before
 * the one that is cured.
 *
 * Four kinds, and so four ways to show one: the cluster on the Board, a stage (frames that were computed
 * beforehand, stepped through like slides), a history that the reader may change, and a race of protocols.
 */
import type { Plot } from '../board/told-run.ts'
import type { Conditions, ProtocolName } from '../race/conditions.ts'
import type { StageFrame } from '../stage/frame.ts'
import type { Bar } from './bars.ts'

export interface Chapter {
  /** The file's name without `.md`: `03-chain-replication`. Part of links to the page; never changes. */
  readonly id: string
  readonly number: number
  readonly title: string
  /** One sentence, for the list of chapters. */
  readonly summary: string
  readonly question: Question
  /** The scenarios in the order in which to run them. Never empty. */
  readonly scenarios: readonly Scenario[]
}

/** Asked before the scenario runs. */
export interface Question {
  readonly text: string
  readonly choices: readonly string[]
  /** Index in `choices`. */
  readonly answer: number
  /** The id of the scenario after which the answer is revealed. Default: the first one. */
  readonly shownBy?: string
  /** The reason for the answer. */
  readonly because: string
}

export type Scenario = BoardScenario | StageScenario | HistoryScenario | RaceScenario

interface Named {
  /** Unique in its chapter. It is part of addresses, so it never changes. */
  readonly id: string
  /** The text of its button. */
  readonly title: string
  /** The things to look at while it runs, one sentence each. */
  readonly watch: readonly string[]
  /** The outcome that the reader has seen at the end, in one sentence. test/page-chapters checks it. */
  readonly outcome: string
}

/**
 * The real cores on the Board. A failure that a rule prevents is shown with `options.mutant`: the rule left
 * out.
 */
export interface BoardScenario extends Named, Plot {
  readonly kind: 'board'
  readonly expect: {
    readonly verdict: 'linearizable' | 'not-linearizable'
    /**
     * Invariants (docs/INVARIANTS.md) that are seen broken on the way, in any order. None, where it is not
     * said.
     */
    readonly violations?: readonly string[]
  }
}

/** Computed beforehand; the same frames every time. */
export interface StageScenario extends Named {
  readonly kind: 'stage'
  frames(): readonly StageFrame[]
  /**
   * The verdict of the checker on the clients' operations; null where no client does anything.
   */
  readonly expect: 'linearizable' | 'not-linearizable' | null
  /** Logs that the reader may change before the frames are computed again, where the scenario takes any. */
  readonly logs?: EditableLogs
}

/** One text per server, terms separated by spaces: `5 6 7`. */
export interface EditableLogs {
  readonly initial: Readonly<Record<string, string>>
  /** @throws {RangeError} with a sentence for the reader, where the logs are not possible. */
  frames(logs: Readonly<Record<string, string>>): readonly StageFrame[]
}

/** Operations that the reader drags, and that sim/checker judges. */
export interface HistoryScenario extends Named {
  readonly kind: 'history'
  readonly bars: readonly Bar[]
  readonly expect: 'linearizable' | 'not-linearizable'
}

/** Several protocols side by side, under conditions that the reader may change. */
export interface RaceScenario extends Named {
  readonly kind: 'race'
  readonly conditions: Conditions
  readonly stops: readonly RaceStop[]
}

export interface RaceStop {
  readonly atMs: number
  readonly text: string
  /** The protocols to look at. */
  readonly look: readonly ProtocolName[]
}
