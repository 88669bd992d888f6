/**
 * A client that writes keys with a short time to live, and reads them in every read mode around their expiry.
 */
import type { OperationResult } from '../../../client/core/events.ts'
import { READ_POLICIES } from '../../../client/core/read-policy.ts'
import type { ReadCommand, VersionedValue, WriteCommand } from '../../../protocol/commands.ts'
import { asKey, asMillis, type Key } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import type { SimProcess } from '../kernel/process.ts'
import type { Rng } from '../kernel/rng.ts'
import { assertInvariant } from '../rules/violation.ts'
import { buildGetOperation, type DrawnKvOperation } from './kv-operations.ts'
import { operationToProgram, programResultToOperationResult } from './programs.ts'
import type { SimClient } from './sim-client.ts'

interface ExpiryWorkloadOptions {
  readonly client: SimClient
  readonly rng: Rng
  /** Returns the processes of all data servers. */
  readonly servers: () => readonly SimProcess[]
  /**
   * Whether a replica asks the head of its chain to decide if a key has expired. False for protocols
   * with fixed members, such as Raft.
   */
  readonly asksHead: boolean
}

/** A key that the client tracks, from its only write to its last read. */
interface TrackedKey {
  readonly key: Key
  /** Whether the value is stored as the only field of a hash (Redis's map type). */
  readonly inHash: boolean
  readonly readsLeft: number
  /** The key's expiry time, or null until a read has returned it. */
  readonly expiresAtWallMs: number | null
  /** Whether the last read found no value. */
  readonly wasAbsent: boolean
}

export const EXPIRING_KEY_PREFIX = 'expiring '
const TTL_RANGE_MS = [5, 800] as const
const READS_MAX = 5
/** The longest pause before the client writes the next key. */
const PAUSE_MS_MAX = 300
/** The pause before a read is this many times shorter than the pause before the next key. */
const READ_PAUSE_DIVISOR = 10
/** A read waits for the key's expiry only if less than this time is left. */
const EXPIRY_WAIT_MS_MAX = 5 * PAUSE_MS_MAX
const TIMEOUT_MS = 5_000
/** The size with which a request counts towards the client's limits. */
const REQUEST_BYTES = 64
/** Share of the keys whose value is stored in a hash. */
const HASH_SHARE = 0.3

/** Lengthens a wait a little, to allow for clocks that drift and round. */
const withClockMargin = (ms: number): number => ms * 1.1 + 2

export class ExpiryWorkload {
  readonly #options: ExpiryWorkloadOptions
  readonly #rng: Rng
  #keyCount = 0
  #isFinishing = false

  constructor(options: ExpiryWorkloadOptions) {
    this.#options = options
    this.#rng = options.rng
  }

  start(): void {
    this.#options.client.boot()
    this.#after(0, () => this.#put())
  }

  /** Begins no new operation. */
  finish(): void {
    this.#isFinishing = true
  }

  #after(ms: number, next: () => void): void {
    this.#options.client.process.timers.after(ms, () => {
      if (!this.#isFinishing) next()
    })
  }

  #put(): void {
    const rng = this.#rng
    // With the final dot, no key is a prefix of another, so a scan for a key finds only that key.
    const key = asKey(`${EXPIRING_KEY_PREFIX}${++this.#keyCount}.`)
    const inHash = rng.chance(HASH_SHARE)
    const expiry = { type: 'span', ms: asMillis(Math.round(rng.scale(...TTL_RANGE_MS))) } as const
    const plain: WriteCommand = {
      type: 'put',
      key,
      value: Uint8Array.of('1'.charCodeAt(0)),
      expiry,
      condition: null,
    }
    const drawn: DrawnKvOperation = {
      type: 'write',
      input: { f: 'put', key, value: '1' },
      command: plain,
    }
    const { command } = inHash ? operationToProgram(drawn, inHash) : drawn
    const tracked = {
      key,
      inHash,
      readsLeft: rng.below(READS_MAX + 1),
      expiresAtWallMs: null,
      wasAbsent: false,
    }
    this.#options.client.submit(
      { type: 'write', command, ...requestOptions(key) },
      {
        done: () => this.#scheduleNext(tracked),
        failed: () => this.#scheduleNext({ ...tracked, readsLeft: 0 }),
      },
    )
  }

  /**
   * Schedules the next read of the key. Half of the reads are timed for the moment when the slowest server
   * clock reaches the key's expiry time.
   */
  #scheduleNext(tracked: TrackedKey): void {
    const pauseMs = this.#rng.fraction() * PAUSE_MS_MAX
    if (tracked.readsLeft === 0) return this.#after(pauseMs, () => this.#put())
    const slowestWallMs = this.#slowestClock()
    const leftMs = (tracked.expiresAtWallMs ?? 0) - slowestWallMs()
    const waitsForExpiry = leftMs > 0 && leftMs < EXPIRY_WAIT_MS_MAX && this.#rng.chance(0.5)
    this.#after(waitsForExpiry ? withClockMargin(leftMs) : pauseMs / READ_PAUSE_DIVISOR, () =>
      this.#read(tracked),
    )
  }

  #read(tracked: TrackedKey): void {
    const { key, inHash } = tracked
    const readKind = this.#rng.pick(['get', 'get', 'several', 'scan', 'program'] as const)
    // The second key has the first as its hash tag, so both are in the same slot.
    const plain = buildGetOperation(readKind === 'several' ? [key, asKey(`{${key}}`)] : [key])
    const drawn = readKind === 'program' ? operationToProgram(plain, inHash) : plain
    const command: ReadCommand =
      readKind === 'scan' ? { type: 'scan', prefix: key, after: null, limit: 2 } : drawn.command
    const slowestClockAtStart = this.#slowestClock()
    const next = { ...tracked, readsLeft: tracked.readsLeft - 1 }
    const policy = this.#rng.pick(READ_POLICIES)
    const done = (result: OperationResult) => {
      const answer = programResultToOperationResult(drawn, result)
      const found = answer.type === 'values' || answer.type === 'page' ? (answer.values[0] ?? null) : null
      // A scan that misses the key does not prove that the key has expired. The key may have moved out of
      // the scanned chain.
      if (found === null && readKind === 'scan') return this.#scheduleNext(next)
      this.#check(tracked, found, slowestClockAtStart())
      this.#scheduleNext({
        ...next,
        expiresAtWallMs: found?.expiresAtWallMs ?? null,
        wasAbsent: found === null,
      })
    }
    this.#options.client.submit(
      { type: 'read', command, consistency: { type: 'strong' }, policy, ...requestOptions(key) },
      { done, failed: () => this.#scheduleNext(next) },
    )
  }

  /**
   * Returns a function that gives a lower bound on all servers' wall clocks, from now until that function is
   * called. The bound allows for faults that set a clock back in the meantime.
   */
  #slowestClock(): () => number {
    const clocks = this.#options.servers().map((process) => ({ process, ms: process.unskewedWallMs() }))
    return () => Math.min(...clocks.map(({ process, ms }) => ms + process.leastWallSkewMs))
  }

  /** Checks that a read does not return a key that was absent before, or had expired when the read began. */
  #check({ key, wasAbsent }: TrackedKey, found: VersionedValue | null, beganWallMs: number): void {
    if (found === null) return
    const { name } = this.#options.client.process
    assertInvariant('ExpiryByHead', !wasAbsent, name, () => `"${key}" was absent, and is shown again`)
    assertInvariant(
      'ExpiryByHead',
      // Allow 1 ms of error, because clocks and the time limits of client caches are rounded to whole
      // milliseconds.
      !this.#options.asksHead || found.expiresAtWallMs >= beganWallMs - 1,
      name,
      () =>
        `"${key}" is shown ${beganWallMs - found.expiresAtWallMs} ms after it expired on the slowest clock`,
    )
  }
}

const requestOptions = (key: Key) => ({
  destination: { type: 'slot', slot: slotOfKey(key) } as const,
  timeoutMs: TIMEOUT_MS,
  bytes: REQUEST_BYTES,
})
