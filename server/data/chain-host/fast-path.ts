import { readAtOnce, readManyAtOnce, runAtOnce } from '../../../chain/extensions/fast-path/fast-path.ts'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { versionAtCommitPoint } from '../../../chain/extensions/versions/versions.ts'
import type { Replica } from '../../../chain/state.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key, Version } from '../../../protocol/ids.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { FastReadPath } from '../hosting/replica-host.ts'

/**
 * Connects the listeners to the fast path of a chain's replica. A read here has no effect that needs a flush.
 * A method returns undefined or false if the read must go to the replica as an event instead.
 */
export class ChainFastPath implements FastReadPath {
  /** Whether a read was answered since the host last reset this flag. If so, the server keeps its lease. */
  hasAnsweredRead = false
  readonly #replica: Replica
  readonly #keyCounters: ClusterView['keyCounters']

  constructor(replica: Replica, { keyCounters }: ClusterView) {
    this.#replica = replica
    this.#keyCounters = keyCounters
  }

  get version(): Version {
    return versionAtCommitPoint(this.#replica)
  }

  read(key: Key): VersionedValue | null | undefined {
    const found = readAtOnce(this.#replica, key)
    if (found === undefined) return found
    this.hasAnsweredRead = true
    if (this.#keyCounters.size > 0) this.#countKeys([key])
    return found
  }

  readMany(keys: readonly Key[]): (VersionedValue | null)[] | undefined {
    const values = readManyAtOnce(this.#replica, keys)
    if (values === undefined) return values
    this.hasAnsweredRead = true
    if (this.#keyCounters.size > 0) this.#countKeys(keys)
    return values
  }

  run(keys: readonly Key[], run: (view: ProgramStoreView) => boolean): boolean {
    if (!runAtOnce(this.#replica, keys, run)) return false
    this.hasAnsweredRead = true
    if (this.#keyCounters.size > 0) this.#countKeys(keys)
    return true
  }

  /** Reports the keys to the running measurements of slot usage (status/slot-usage.ts). */
  #countKeys(keys: readonly Key[]): void {
    for (const counter of this.#keyCounters) counter(keys)
  }
}
