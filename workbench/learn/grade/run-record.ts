/** The record of one run: its steps, and the properties that were violated in it. */
import type { LinearizabilityVerdict } from '../../sim/checker/verdict.ts'
import type { GradedPropertyId } from './properties.ts'
import { isLastEffectOfTurn, type StudentReplicaEffect, type StudentTurn } from './protocol.ts'

/**
 * A move is one event at one replica. The grader chooses it at random, or a student chooses it on the page of
 * `catenary lab board`.
 */
export type GraderMove = { readonly at: string } & (
  | { readonly type: 'put' | 'get'; readonly key: string }
  | { readonly type: 'deliver'; readonly from: string }
  | { readonly type: 'crash'; readonly losesSent: boolean }
  | { readonly type: 'config' | 'join' }
)

/**
 * A move that a student can choose on the page. Besides the grader's moves there is `logs`, which starts a
 * run of lab 4. Its `pair` is the index of the test case that provides the leader's and the follower's logs.
 */
export type StudentMove = GraderMove | { readonly type: 'logs'; readonly at: 'leader'; readonly pair: number }

export interface RecordedTestStep {
  readonly text: string
  /** The move that this step executed, or null for the first step, which starts the run. */
  readonly move: StudentMove | null
  /** Descriptions of what the replica did in this step, such as sending a message or answering a client. */
  readonly effects: string[]
  readonly printed: string[]
}

export interface PropertyViolation {
  readonly detail: string
  /** The run up to the step that violated the property. */
  readonly steps: readonly RecordedTestStep[]
  readonly verdict: LinearizabilityVerdict | null
}

export class TestRunRecord {
  readonly steps: RecordedTestStep[] = []
  /** The first violation of each graded property. Most violations do not end the run. */
  readonly violations = new Map<GradedPropertyId, PropertyViolation>()
  /** True if the student's code completed the run. Only a complete run can show that a property holds. */
  isComplete = false
  /**
   * True if the student's code crashed, hung or never stopped sending. Grading then stops, because hundreds
   * of runs that fail in this way would take too long.
   */
  endsGrading = false

  /** True if the run cannot go on, because the student's code has failed. */
  get isBroken(): boolean {
    return this.endsGrading || this.violations.has('runs')
  }

  begin(text: string, move: StudentMove | null = null): void {
    this.steps.push({ text, move, effects: [], printed: [] })
  }

  note(effect: string): void {
    this.steps.at(-1)?.effects.push(effect)
  }

  violate(property: GradedPropertyId, detail: string, verdict: LinearizabilityVerdict | null = null): void {
    if (!this.violations.has(property))
      this.violations.set(property, { detail, steps: [...this.steps], verdict })
  }

  /**
   * Records what a replica printed while it handled one event, and checks that its turn ended with an
   * effect of the expected `type`.
   *
   * @returns that effect. If the turn ended differently, it records a violation and returns null.
   */
  recordTurn<Type extends StudentReplicaEffect['type']>(
    replicaName: string,
    turn: StudentTurn,
    type: Type,
  ): (StudentReplicaEffect & { type: Type }) | null {
    this.steps.at(-1)?.printed.push(...turn.printed.map((line) => `${replicaName} prints: ${line}`))
    this.endsGrading ||= turn.isDead
    const last = turn.isDead ? turn.effects.at(-1) : turn.effects.find(isLastEffectOfTurn)
    if (last?.type === type) return last as StudentReplicaEffect & { type: Type }
    const why =
      last?.type === 'error' ? last.text : `ended its turn with "${last?.type}" instead of "${type}"`
    this.violate('runs', `${replicaName} ${why}`)
    return null
  }
}
