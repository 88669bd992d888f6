/** A client that pipelines its writes, and checks that they take effect in order (WriteOrder). */
import type { OperationResult } from '../../../client/core/events.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { Mutation, WriteCommand } from '../../../protocol/commands.ts'
import { asKey, asMillis, type Key } from '../../../protocol/ids.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import type { Rng } from '../kernel/rng.ts'
import type { SimClient } from './sim-client.ts'

/**
 * Number of keys per client. Each is in a different hash slot, so that most moves of slots between chains
 * affect some of the keys.
 */
const KEY_COUNT = 6
/** Greatest number of writes that wait for their answer at the same time. */
const OPEN_MAX = 60
/** The size with which a request counts towards the client's limits. */
const REQUEST_BYTES = 64
const INVALID_WRITE_SHARE = 0.05
/** Share of the valid writes that are puts. The others are transactions. */
const PUT_SHARE = 0.8
/** Ranges for the number of writes in a burst, and for the pause after it in ms. */
const BURST_LENGTH_RANGE = [1, 6] as const
const PAUSE_RANGE_MS = [1, 400] as const
/**
 * Range of a write's timeout. It is wide, so that some writes time out while earlier and later ones are still
 * pending.
 */
const TIMEOUT_RANGE_MS = [300, 20_000] as const

/** A write that has taken effect. */
interface AppliedWrite {
  /** The position of this write in the order in which the client issued its writes. */
  readonly call: number
  readonly version: number
}

export class PipelinedWriteWorkload {
  readonly #client: SimClient
  readonly #rng: Rng
  readonly #keys: readonly Key[]
  /** The answered writes of each key in this incarnation of the client. */
  #appliedByKey = new Map<Key, AppliedWrite[]>()
  #callCount = 0
  #isFinishing = false
  /** The number of writes that wait for their answer. */
  open = 0

  constructor(client: SimClient) {
    const { rng, name } = client.process
    this.#client = client
    this.#rng = rng.fork('pipelines')
    this.#keys = Array.from({ length: KEY_COUNT }, (_, i) => asKey(`pipeline ${i} of ${name}`))
  }

  /** Begins to write. Call it after each boot of the client. */
  start(): void {
    this.#appliedByKey = new Map()
    this.#client.process.onCrash(() => {
      this.open = 0
    })
    this.#writeBurst()
  }

  finish(): void {
    this.#isFinishing = true
  }

  #writeBurst(): void {
    if (this.#isFinishing) return
    const rng = this.#rng
    const key = rng.pick(this.#keys)
    for (let left = rng.between(...BURST_LENGTH_RANGE); left > 0 && this.open < OPEN_MAX; left--)
      this.#write(key, this.#draw(key))
    this.#client.process.timers.after(rng.scale(...PAUSE_RANGE_MS), () => this.#writeBurst())
  }

  #draw(key: Key): WriteCommand {
    const rng = this.#rng
    // Sometimes draw an invalid transaction, which reads a key with an empty name. The head rejects it, and
    // that must not block the client's next write.
    if (rng.chance(INVALID_WRITE_SHARE))
      return { type: 'transaction', compares: [], reads: [asKey('')], writes: [putOf(key)] }
    if (rng.chance(PUT_SHARE)) return { condition: null, ...putOf(key) }
    const keys = new Set([key, rng.pick(this.#keys)])
    return { type: 'transaction', compares: [], reads: [], writes: [...keys].map(putOf) }
  }

  #write(key: Key, command: WriteCommand): void {
    const call = ++this.#callCount
    const { process } = this.#client
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    process.note('invoke', () => `pipelined ${call}: ${keysOfCommand(command).join(', ')}`)
    this.open++
    this.#client.submit(
      {
        type: 'write',
        destination,
        command,
        timeoutMs: this.#rng.scale(...TIMEOUT_RANGE_MS),
        bytes: REQUEST_BYTES,
      },
      {
        done: (result) => {
          this.open--
          this.#check(call, command, result)
        },
        failed: ({ code, outcome }) => {
          this.open--
          process.note('failed', () => `pipelined ${call}: ${code}, ${outcome}`)
        },
      },
    )
  }

  /**
   * Checks that the writes of a key took effect in the order of their calls. Their versions show that order,
   * because a key's versions only grow, even when it moves to another chain.
   */
  #check(call: number, command: WriteCommand, result: OperationResult): void {
    if (result.type !== 'written' && result.type !== 'read-back') return
    const { version } = result
    this.#client.process.note('ok', () => `pipelined ${call}: version ${version}`)
    for (const key of keysOfCommand(command)) {
      const others = this.#appliedByKey.get(key) ?? []
      const outOfOrder = others.find((other) => {
        const wasCalledEarlier = other.call < call
        const wasAppliedEarlier = other.version < version
        return wasCalledEarlier !== wasAppliedEarlier
      })
      invariant(
        'WriteOrder',
        outOfOrder === undefined,
        () =>
          `"${key}": call ${call} wrote version ${version}, call ${outOfOrder?.call} version ${outOfOrder?.version}`,
      )
      others.push({ call, version })
      this.#appliedByKey.set(key, others)
    }
  }
}

const putOf = (key: Key): Mutation & { type: 'put' } => ({
  type: 'put',
  key,
  value: Uint8Array.of(1),
  expiry: { type: 'set', atWallMs: asMillis(0) },
})
