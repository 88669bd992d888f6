import type { SnapshotMeta } from '../raft/entry.ts'
import type { CoordinatorMemberEnvironment } from './member-environment.ts'
import type { CoordinatorMemberSettings } from './options.ts'
import type { CoordinatorStateMachine, StateMachineSnapshot } from './state-machine.ts'

// By default, a snapshot is due after this many entries, or this many bytes of commands.
const DEFAULT_SNAPSHOT_ENTRIES = 25_000
const DEFAULT_SNAPSHOT_BYTES = 64 * 1024 * 1024

interface SnapshotTakerOptions {
  readonly settings: CoordinatorMemberSettings
  readonly environment: CoordinatorMemberEnvironment
  readonly machine: CoordinatorStateMachine
  /** Called when the snapshot is durable, so that the entries that it covers may be deleted. */
  readonly onTaken: (meta: SnapshotMeta) => void
  /** Called if the snapshot could not be written. */
  readonly onFailure: (error: Error) => void
}

/** Writes snapshots of the state machine, so that the log does not grow for ever (Raft §7). */
export class SnapshotTaker {
  readonly #options: SnapshotTakerOptions
  /** Whether a snapshot is being encoded or written. */
  #isBusy = false
  #isStopped = false

  constructor(options: SnapshotTakerOptions) {
    this.#options = options
  }

  /** Stops encoding. A snapshot that is already being written is still finished. */
  stop(): void {
    this.#isStopped = true
  }

  /** Starts a snapshot if enough entries or bytes were applied since the last one. */
  takeIfDue(): void {
    const { machine, settings } = this.#options
    const { snapshotEntries = DEFAULT_SNAPSHOT_ENTRIES, snapshotBytes = DEFAULT_SNAPSHOT_BYTES } = settings
    const { entries, bytes } = machine.sinceSnapshot
    if (this.#isBusy || (entries < snapshotEntries && bytes < snapshotBytes)) return
    this.#isBusy = true
    this.#encodeNextSlice(machine.beginSnapshot(), [])
  }

  /**
   * Encodes the next slice of the snapshot, and then yields to the event loop, so that a large tree does not
   * block the clients.
   */
  #encodeNextSlice(snapshot: StateMachineSnapshot, slices: Uint8Array[]): void {
    if (this.#isStopped) return
    const step = snapshot.next()
    if (step.type === 'cancelled') this.#isBusy = false
    else if (step.type === 'end') this.#write(snapshot.meta, slices)
    else {
      slices.push(step.bytes)
      this.#options.environment.timers.after(0, () => this.#encodeNextSlice(snapshot, slices))
    }
  }

  #write(meta: SnapshotMeta, slices: readonly Uint8Array[]): void {
    const { environment, onTaken, onFailure } = this.#options
    environment.writeSnapshot(meta, slices, (error) => {
      this.#isBusy = false
      if (error === null) onTaken(meta)
      else onFailure(error)
    })
  }
}
