import type { Entry } from '../../protocol/entry.ts'
import type { SimCluster } from '../cluster.ts'
import type { Rng } from '../kernel/rng.ts'
import { CommittedKeys, type KeyChange } from './committed-keys.ts'
import { RedisGroups } from './key-groups.ts'
import { RedisModel } from './model.ts'
import { simRedisPorts } from './ports.ts'

/** The commit of an entry. */
export interface Commit {
  readonly atUs: number
  readonly chain: string
  readonly seq: number
}

/** The Redis clients of a run share this: their keys, and the truth that their replies are compared with. */
export class RedisContext {
  readonly cluster: SimCluster
  readonly model: RedisModel
  readonly groups: RedisGroups
  readonly committed = new CommittedKeys()
  readonly isProxy: (server: string) => boolean
  /** In `healed`, clients no longer give up a connection. In `ending`, they do their last checks. */
  phase: 'faults' | 'healed' | 'ending' = 'faults'
  /** Names of the commands that were sent. */
  readonly sent = new Set<string>()
  /** The first commit of each value that a client wants to know it for; null: there was none so far. */
  readonly commits = new Map<string, Commit | null>()
  readonly changeListeners: ((change: KeyChange) => void)[] = []
  /** Functions that are called when a chain has a new epoch or moves slots. */
  readonly reconfigurationListeners: (() => void)[] = []
  readonly #epochs = new Map<string, number>()

  constructor(cluster: SimCluster, rng: Rng, isProxy: (server: string) => boolean) {
    this.cluster = cluster
    this.isProxy = isProxy
    this.model = new RedisModel(
      simRedisPorts({ network: cluster.network, process: cluster.addProcess('model') }),
    )
    this.groups = new RedisGroups(rng, this.model.dumpOf('restored'))
    cluster.observer.chains.onCommitted = (chain, entry) => this.#onCommitted(chain, entry)
  }

  get nowUs(): number {
    return this.cluster.scheduler.nowUs
  }

  get servers(): string[] {
    return this.cluster.servers.map(({ name }) => name)
  }

  /** Ends the run, because a promise of docs/REDIS.md is broken. */
  fail(client: string, rule: string, words: string): void {
    this.cluster.fail('rule', `${client}: ${rule} (REDIS): ${words}`)
  }

  #onCommitted(chain: string, entry: Entry): void {
    const atUs = this.nowUs
    for (const change of this.committed.add(chain, entry, atUs)) {
      const value = Buffer.from(change.value ?? []).toString('latin1')
      if (this.commits.get(value) === null) this.commits.set(value, { atUs, chain, seq: entry.seq })
      for (const listener of this.changeListeners) listener(change)
    }
    if (entry.copied === undefined && entry.epoch === this.#epochs.get(chain)) return
    this.#epochs.set(chain, entry.epoch)
    for (const listener of this.reconfigurationListeners) listener()
  }
}
