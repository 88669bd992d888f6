/**
 * Native clients that compete for a few locks. They run in one process, so this class sees the order in which
 * they get them. Each holder must have a larger token than the one before, whose signal must have aborted.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { type ConnectOptions, connect } from '../../client/connect.ts'
import type { Lock } from '../../client/lock.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

const CLIENT_COUNT = 3
/** There are several keys, so that a slot move is likely to take one to another chain. */
const KEYS = ['lock:a', 'lock:b', 'lock:c', 'lock:d']
/** It is short, so that many faults make a holder lose its lock. */
const EXPIRES_IN_MS = 2000
const HOLD_MS = [0, 3000] as const

export class LockHolders {
  readonly problems: string[] = []
  /** Numbers of the locks that were taken, and of those that were lost before their release. */
  readonly counts = { taken: 0, lost: 0 }
  readonly #clients: readonly Client[]
  readonly #rng: Rng
  /** The newest lock of each key. */
  readonly #newest = new Map<string, Lock>()
  readonly #stopping = new AbortController()

  static async start(options: ConnectOptions, rng: Rng): Promise<LockHolders> {
    const clients = await Promise.all(Array.from({ length: CLIENT_COUNT }, () => connect(options)))
    return new LockHolders(clients, rng)
  }

  private constructor(clients: readonly Client[], rng: Rng) {
    this.#clients = clients
    this.#rng = rng
    for (const client of clients) for (const key of KEYS) void this.#work(client, key)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#clients.map((client) => client.close()))
  }

  async #work(client: Client, key: string): Promise<void> {
    const { signal } = this.#stopping
    try {
      for (;;) {
        const lock = await client.lock(key, { expiresInMs: EXPIRES_IN_MS, signal })
        this.#check(key, lock)
        await sleep(this.#rng.between(...HOLD_MS), undefined, { signal })
        if (lock.signal.aborted) this.counts.lost++
        // A holder that has lost its lock releases it, too. That must not free the lock of the next one.
        await lock.release()
      }
    } catch (error) {
      // `lock` promises to wait through any outage.
      if (!signal.aborted) this.problems.push(`a wait for ${key} has failed: ${error}`)
    }
  }

  #check(key: string, lock: Lock): void {
    const previous = this.#newest.get(key)
    this.#newest.set(key, lock)
    this.counts.taken++
    if (previous === undefined) return
    if (lock.token <= previous.token)
      this.problems.push(`${key} gave the token ${lock.token} after ${previous.token}`)
    if (!previous.signal.aborted)
      this.problems.push(`${key} has two holders, with the tokens ${previous.token} and ${lock.token}`)
  }
}
