/**
 * One chapter of the guide, as displayed on the left side of the page. Its text is in
 * docs/learning/guide/<id>.md. This type holds the rest: a quiz question, and scenarios that run with one
 * click. The scenario that shows a failure comes before the one that shows the fix.
 *
 * There are five kinds of scenario: a guided run on the board, a slideshow, a history of operations that the
 * reader can edit, a race of several protocols, and the map of the comparison.
 */
import type { GuidedRunScript } from '../board/guided-run.ts'
import type { RaceConditions, RaceProtocolName } from '../race/conditions.ts'
import type { LiveRaftSetup } from '../raft-board/live-setups.ts'
import type { SlideshowFrame } from '../slideshow/frame.ts'
import type { OperationTimeBar } from './bars.ts'

export interface Chapter {
  /** The file's name without `.md`: `03-chain-replication`. Part of links to the page; never changes. */
  readonly id: string
  readonly number: number
  readonly title: string
  /** One sentence. It may reveal the answer to the quiz, so the page shows it only after that answer. */
  readonly summary: string
  readonly question: QuizQuestion
  /** The scenarios in the order in which to run them. Never empty. */
  readonly scenarios: readonly ChapterScenario[]
}

/** A quiz question, which the reader answers before the scenario runs. */
export interface QuizQuestion {
  readonly text: string
  readonly choices: readonly string[]
  /** The index of the correct choice. */
  readonly answer: number
  /** The id of the scenario after which the answer is revealed. Default: the first one. */
  readonly shownBy?: string
  /** The index of the stop or frame of `shownBy` that is drawn beside the question. Default: 0. */
  readonly picturedAt?: number
  /** The reason for the answer. */
  readonly because: string
}

export type ChapterScenario =
  BoardScenario | SlideshowScenario | DraggableHistoryScenario | ProtocolRaceScenario | MapScenario

interface ScenarioBase {
  /** Unique within the chapter. It is part of URLs, so it must never change. */
  readonly id: string
  /** The label of the scenario's button. */
  readonly title: string
  /** The things to look at while the scenario runs, one sentence each. */
  readonly watch: readonly string[]
  /**
   * The outcome that the reader has seen at the end, in one sentence. test/workbench/learn/page/chapters
   * checks it.
   */
  readonly outcome: string
}

/**
 * A scenario that runs the real protocol code on the board. To show the failure that a protocol rule
 * prevents, `options.mutant` switches that rule off.
 */
export interface BoardScenario extends ScenarioBase, GuidedRunScript {
  readonly kind: 'board'
  readonly expect: {
    readonly verdict: 'linearizable' | 'not-linearizable'
    /**
     * The invariants (docs/internals/INVARIANTS.md) that the run is expected to violate, in any order.
     * Default: none.
     */
    readonly violations?: readonly string[]
  }
}

/** A scenario of precomputed frames, which are the same every time. */
export interface SlideshowScenario extends ScenarioBase {
  readonly kind: 'slideshow'
  frames(): readonly SlideshowFrame[]
  /** The expected verdict of the checker on the clients' operations, or null if none is expected. */
  readonly expect: 'linearizable' | 'not-linearizable' | null
  /**
   * Raft logs that the reader can edit, after which the frames are recomputed. Only some scenarios have them.
   */
  readonly logs?: EditableRaftLogs
  /** Raft servers that the reader controls. `frames` then has just one frame, for the exported guide. */
  readonly live?: LiveRaftSetup
}

/** Raft logs that the reader can edit. Each server's log is a text with the terms of its entries: `5 6 7`. */
export interface EditableRaftLogs {
  readonly initial: Readonly<Record<string, string>>
  /** @throws {RangeError} the logs are impossible in Raft. The message is written for the reader. */
  frames(logs: Readonly<Record<string, string>>): readonly SlideshowFrame[]
}

/**
 * A history of client operations. The reader drags them along a time axis, and workbench/sim/checker checks
 * whether the history is linearizable.
 */
export interface DraggableHistoryScenario extends ScenarioBase {
  readonly kind: 'history'
  readonly bars: readonly OperationTimeBar[]
  readonly expect: 'linearizable' | 'not-linearizable'
}

/** Several protocols side by side, under conditions that the reader may change. */
export interface ProtocolRaceScenario extends ScenarioBase {
  readonly kind: 'race'
  readonly conditions: RaceConditions
  readonly stops: readonly RaceStop[]
}

/** The map of docs/comparing/COMPARISON.md, for regions and a workload that the reader chooses. */
export interface MapScenario extends ScenarioBase {
  readonly kind: 'map'
}

/** A moment at which a race pauses and shows a sentence. */
export interface RaceStop {
  readonly atMs: number
  readonly sentence: string
  /** The protocols to highlight at this stop. */
  readonly highlights: readonly RaceProtocolName[]
}
