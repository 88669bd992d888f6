/**
 * Plays one run of a student's replicas in the browser. The moves are executed by the process of
 * `catenary lab board`.
 */
import type { Grade } from '../../../grade/grade.ts'
import type { LabPageApiResponses, LabPageState } from '../../../grade/lab-page-backend.ts'
import type { RecordedTestStep, StudentMove } from '../../../grade/run-record.ts'

const PLAY_STEP_MS = 900

export class LabPlayer {
  grade: Grade | null = null
  state: LabPageState | null = null
  /** All moves of the run, including those after the step that is shown. */
  moves: readonly StudentMove[] = []
  /** An error or a warning for the student. The next command clears it. */
  notice: string | null = null
  isLoading = false
  isPlaying = false
  readonly #draw: () => void
  #queue = Promise.resolve()
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(draw: () => void) {
    this.#draw = draw
  }

  /** The number of the step that is shown. Step 0 is the start of the run, and each move adds a step. */
  get shownStep(): number {
    return (this.state?.steps.length ?? 1) - 1
  }

  /**
   * The next move of the run. If all recorded moves have been played, this is the delivery of a
   * message or configuration that is still in flight.
   */
  get nextMove(): StudentMove | undefined {
    return (
      this.moves[this.shownStep] ??
      this.state?.possible.find(({ type }) => type === 'deliver' || type === 'config')
    )
  }

  /** Reloads and grades the student's file, and repeats the same moves with it. */
  load(): void {
    this.isLoading = true
    this.grade = null
    this.#draw()
    this.#enqueue(async () => {
      this.grade = await callBackend('load').finally(() => {
        this.isLoading = false
      })
      await this.#show(this.moves, this.shownStep)
    })
  }

  /** Shows the end of a run. */
  open(steps: readonly RecordedTestStep[]): void {
    this.#enqueue(() => this.#show(movesOf(steps)))
  }

  /** Shows a new random run after its first move. */
  openRandom(): void {
    this.#enqueue(async () => this.#show(movesOf(await callBackend('random')), 1))
  }

  /** Executes a move that the student chose. It replaces the rest of the run. */
  makeMove(move: StudentMove): void {
    this.#enqueue(() => this.#show([...this.moves.slice(0, this.shownStep), move]))
  }

  goTo(step: number): void {
    this.#enqueue(() => this.#show(this.moves, step))
  }

  back(): void {
    this.#enqueue(() => this.#show(this.moves, Math.max(0, this.shownStep - 1)))
  }

  /** Executes the next move. With `keepsPlaying`, it continues until the run ends or violates a property. */
  next({ keepsPlaying = false } = {}): void {
    this.#enqueue(async () => {
      const { nextMove, moves, shownStep } = this
      if (nextMove === undefined) return
      await this.#show(shownStep < moves.length ? moves : [...moves, nextMove], shownStep + 1)
      this.isPlaying =
        keepsPlaying &&
        this.nextMove !== undefined &&
        !this.state?.violations.some(({ step }) => step > shownStep)
      if (this.isPlaying) this.#timer = setTimeout(() => this.next({ keepsPlaying: true }), PLAY_STEP_MS)
    })
  }

  pause(): void {
    // Every queued command stops the playback, so an empty one is enough.
    this.#enqueue(async () => {})
  }

  /** Runs a command after all earlier ones, so that no quick click is lost. Every command stops playback. */
  #enqueue(command: () => Promise<void>): void {
    clearTimeout(this.#timer)
    this.#queue = this.#queue.then(async () => {
      clearTimeout(this.#timer)
      this.isPlaying = false
      this.notice = null
      await command().catch((error: Error) => {
        this.notice = error.message
      })
      this.#draw()
    })
  }

  /** Replays `moves` up to `step`. A changed file can make a move impossible; the run then ends there. */
  async #show(moves: readonly StudentMove[], step = moves.length): Promise<void> {
    this.state = await callBackend('replay', moves.slice(0, step))
    this.moves = this.shownStep < step ? moves.slice(0, this.shownStep) : moves
    if (this.shownStep < step)
      this.notice = `Step ${this.shownStep + 1} is no longer possible, so the run ends before it.`
  }
}

const movesOf = (steps: readonly RecordedTestStep[]): StudentMove[] => steps.flatMap(({ move }) => move ?? [])

async function callBackend<Type extends keyof LabPageApiResponses>(
  type: Type,
  moves: readonly StudentMove[] = [],
): Promise<LabPageApiResponses[Type]> {
  const body = JSON.stringify({ type, moves })
  const response = await fetch('/student', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  }).catch(() => null)
  if (response === null)
    throw new Error('The command “catenary lab board” has ended. Start it again to go on.')
  if (!response.ok) throw new Error(await response.text())
  return (await response.json()) as LabPageApiResponses[Type]
}
