import type { Entry } from '../../../protocol/entry.ts'
import type { SimCluster } from '../cluster.ts'
import type { Rng } from '../kernel/rng.ts'
import { type CommittedKeyChange, CommittedKeyHistory } from './committed-keys.ts'
import { createSimRedisListenerEnvironment } from './environment.ts'
import { RedisKeyGroupPool } from './key-groups.ts'
import { RedisReferenceModel } from './model.ts'

/** The commit of an entry. */
export interface ObservedCommit {
  readonly atUs: number
  readonly chain: string
  readonly seq: number
}

/** A message that a client has published. `ackedUs` is infinite until the server acknowledges it. */
export interface PublishedMessageRecord {
  readonly text: string
  readonly sentUs: number
  ackedUs: number
  isRefused: boolean
}

/**
 * State that the Redis clients of a run share: their keys, and the committed data that replies are checked
 * against.
 */
export class RedisWorkloadContext {
  readonly cluster: SimCluster
  readonly model: RedisReferenceModel
  readonly groups: RedisKeyGroupPool
  readonly committed = new CommittedKeyHistory()
  readonly isProxy: (server: string) => boolean
  /**
   * The phase of the run. In `healed`, the faults are over and clients no longer time out. In `ending`,
   * clients do their final checks.
   */
  phase: 'faults' | 'healed' | 'ending' = 'faults'
  /** The messages of all `MessageClient`s, by their texts. */
  readonly messages = new Map<string, PublishedMessageRecord>()
  /** Names of the commands that were sent. */
  readonly sentCommands = new Set<string>()
  /**
   * Written values whose commit a client wants to know about. Each value maps to the first commit that wrote
   * it, or to null until then.
   */
  readonly commits = new Map<string, ObservedCommit | null>()
  /** Functions that are called with each committed change of a key. */
  readonly changeCallbacks: ((change: CommittedKeyChange) => void)[] = []
  /** Functions that are called when a chain has a new epoch or moves slots. */
  readonly reconfigurationCallbacks: (() => void)[] = []
  readonly #epochs = new Map<string, number>()

  constructor(cluster: SimCluster, rng: Rng, isProxy: (server: string) => boolean) {
    this.cluster = cluster
    this.isProxy = isProxy
    this.model = new RedisReferenceModel(
      createSimRedisListenerEnvironment({ network: cluster.network, process: cluster.addProcess('model') }),
    )
    this.groups = new RedisKeyGroupPool(rng, this.model.dumpOf('restored'))
    cluster.observer.chains.onCommitted = (chain, entry) => this.#onCommitted(chain, entry)
  }

  get nowUs(): number {
    return this.cluster.scheduler.nowUs
  }

  get servers(): string[] {
    return this.cluster.servers.map(({ name }) => name)
  }

  /** Fails the run, because a guarantee of docs/using/REDIS-GUARANTEES.md was violated. */
  fail(client: string, rule: string, details: string): void {
    this.cluster.fail('rule', `${client}: ${rule} (REDIS): ${details}`)
  }

  #onCommitted(chain: string, entry: Entry): void {
    const atUs = this.nowUs
    for (const change of this.committed.add(chain, entry, atUs)) {
      const value = Buffer.from(change.value ?? []).toString('latin1')
      if (this.commits.get(value) === null) this.commits.set(value, { atUs, chain, seq: entry.seq })
      for (const callback of this.changeCallbacks) callback(change)
    }
    if (entry.copied === undefined && entry.epoch === this.#epochs.get(chain)) return
    this.#epochs.set(chain, entry.epoch)
    for (const callback of this.reconfigurationCallbacks) callback()
  }
}
