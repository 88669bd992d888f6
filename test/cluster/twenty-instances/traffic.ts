/**
 * Changes a flag and the permissions all the time, sends requests to the instances, and checks each answer
 * against the writes that were acknowledged before its request was sent.
 *
 * Round N sets the flag to N, makes `user-N` an editor, and revokes the user of the round before for good.
 */
import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../client/index.ts'
import type { Instance } from './instance.ts'

/** The part of an instance that receives traffic. */
export type Target = Pick<Instance, 'name' | 'ageMsMax' | 'ask'>
export type Subject = 'flags' | 'permissions'

const WRITE_PAUSE_MS = 250
const REQUEST_PAUSE_MS = 1000

/** Returns a flag in flagd's format. Only its targeting rule leads to `value`. */
export const flagWith = (value: number | string) => ({
  state: 'ENABLED',
  variants: { pro: value, other: typeof value === 'number' ? -2 : '' },
  defaultVariant: 'other',
  targeting: { if: [{ '==': [{ var: 'plan' }, 'pro'] }, 'pro', 'other'] },
})

export class Traffic {
  readonly problems: string[] = []
  readonly counts = { rounds: 0, flags: 0, oldFlags: 0, tooOld: 0, permissions: 0, unavailable: 0 }
  /** The subjects for which an instance may now report an error, or refuse a permitted user. */
  mayBeUnavailable: readonly Subject[] = []
  readonly #writer: Client
  /** The time at which each value of the flag was acknowledged. The index is the value. */
  readonly #flagAcknowledgedAtMs: number[] = []
  /** The numbers of the last users whose grant or revocation was acknowledged, or whose revocation was sent. */
  readonly #last = { granted: -1, revoked: -1, revoking: -1 }
  /** Wakes the requests right after each write, when a stale answer is most likely, and also without writes. */
  readonly #wakeUps = new EventEmitter().setMaxListeners(0)
  readonly #timer = setInterval(() => this.#wakeUps.emit('wake'), REQUEST_PAUSE_MS)
  readonly #served = new Map<Target, { rounds: Record<Subject, number>; drain(): Promise<unknown> }>()
  #isClosed = false

  constructor(writer: Client) {
    this.#writer = writer
  }

  async start(): Promise<void> {
    await this.#writer.view('rules/').put('editors', ['p', 'editor', 'page', 'edit'])
    await this.#writeRound()
    this.#repeat(() => this.#writeRound())
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearInterval(this.#timer)
  }

  /** Begins to send requests to an instance. */
  add(target: Target): void {
    const rounds = { flags: -1, permissions: -1 }
    const keepChecking = (subject: Subject, check: () => Promise<boolean>) =>
      this.#repeat(async () => {
        await once(this.#wakeUps, 'wake')
        const round = this.counts.rounds
        if (await check()) rounds[subject] = round
      })
    const stops = [
      keepChecking('flags', () => this.#checkFlag(target)),
      keepChecking('permissions', () => this.#checkPermissions(target)),
    ]
    this.#served.set(target, { rounds, drain: () => Promise.all(stops.map((stop) => stop())) })
  }

  /** Stops sending requests to an instance, and waits for its last answers. */
  async drain(target: Target): Promise<void> {
    await this.#served.get(target)?.drain()
    this.#served.delete(target)
  }

  /** Returns the names of the instances that have given no current answer since this round began. */
  namesBehind(round: number, subjects: readonly Subject[]): string[] {
    return [...this.#served]
      .filter(([, { rounds }]) => subjects.some((subject) => rounds[subject] < round))
      .map(([{ name }]) => name)
  }

  /** The names of all users whose revocation has been acknowledged. */
  get revokedUsers(): string[] {
    return Array.from({ length: this.#last.revoked + 1 }, (_, number) => `user-${number}`)
  }

  async #writeRound(): Promise<void> {
    const round = this.counts.rounds
    const rules = this.#writer.view('rules/')
    await this.#writer.view('flags/').put('release', flagWith(round))
    this.#flagAcknowledgedAtMs.push(performance.now())
    await this.#wakeAndPause()
    await rules.put(`user-${round}`, ['g', `user-${round}`, 'editor'])
    this.#last.granted = round
    await this.#wakeAndPause()
    this.#last.revoking = round - 1
    await rules.delete(`user-${round - 1}`)
    this.#last.revoked = round - 1
    this.counts.rounds++
    await this.#wakeAndPause()
  }

  #wakeAndPause(): Promise<void> {
    this.#wakeUps.emit('wake')
    return sleep(WRITE_PAUSE_MS)
  }

  /** Checks one evaluation of the flag. Returns whether the answer was current. */
  async #checkFlag(target: Target): Promise<boolean> {
    const sentAtMs = performance.now()
    const { value, reason, errorCode, errorMessage } = await target.ask('flag')
    const report = (problem: string) => this.problems.push(`${target.name}: ${problem}`)
    if (errorCode !== undefined) {
      if (errorCode === 'FLAG_NOT_FOUND') report('the flag is said to be absent')
      // An instance with a bound has asked not to wait, and cannot tell a stall of this machine from an
      // outage. So it may give up at any time, unless its bound is longer than the whole test.
      const mayBeTooOld = (target.ageMsMax ?? Number.POSITIVE_INFINITY) < performance.now()
      if (mayBeTooOld && errorMessage?.includes('a chain does not answer')) this.counts.tooOld++
      else this.#onUnavailable('flags', `${target.name}: ${errorCode}: ${errorMessage}`)
      return false
    }
    const isMarkedOld = reason === 'STALE'
    this.counts[isMarkedOld ? 'oldFlags' : 'flags']++
    const staleMs = sentAtMs - (this.#flagAcknowledgedAtMs[value + 1] ?? Number.POSITIVE_INFINITY)
    if (!(value >= 0 && value <= this.counts.rounds)) report(`flag ${value} was never written`)
    if (isMarkedOld && target.ageMsMax === undefined) report('an old flag was not asked for')
    if (staleMs > (target.ageMsMax ?? 0)) report(`flag ${value} is stale by ${Math.ceil(staleMs)} ms`)
    return !isMarkedOld && staleMs <= 0
  }

  /** Checks the newest editor, and the user who was revoked last. Returns whether the editor was allowed. */
  async #checkPermissions(target: Target): Promise<boolean> {
    const { granted, revoked } = this.#last
    const users = [`user-${revoked}`, `user-${granted}`]
    const [isRevokedAllowed, isEditorAllowed = false] = await target.ask('mayEdit', users)
    this.counts.permissions += users.length
    if (isRevokedAllowed) this.problems.push(`${target.name}: the revoked user-${revoked} is allowed`)
    if (!isEditorAllowed && this.#last.revoking < granted)
      this.#onUnavailable('permissions', `${target.name}: the editor user-${granted} is refused`)
    return isEditorAllowed
  }

  #onUnavailable(subject: Subject, problem: string): void {
    this.counts.unavailable++
    if (!this.mayBeUnavailable.includes(subject)) this.problems.push(problem)
  }

  /** Repeats a step, whose failure counts as a problem. Returns a function that stops it after the step. */
  #repeat(step: () => Promise<void>): () => Promise<unknown> {
    let isStopped = false
    const run = async () => {
      while (!isStopped && !this.#isClosed) await step()
    }
    const ended = run().catch((error) => this.problems.push(`${error}`))
    return () => {
      isStopped = true
      return ended
    }
  }
}
