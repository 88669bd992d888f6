import type { DiskWriteId, RaftMemberId } from '../raft/ids.ts'
import { NO_DISK_WRITE } from '../raft/ids.ts'
import type { RaftMessage } from '../raft/messages.ts'

interface WaitingMessage {
  readonly to: RaftMemberId
  readonly message: RaftMessage
  readonly after: DiskWriteId
}

/**
 * Holds back messages that depend on state which is not on disk yet. Each message is sent once its write, and
 * all earlier writes, are durable (Raft, Figure 2).
 */
export class WaitingMessages {
  readonly #send: (to: RaftMemberId, message: RaftMessage) => void
  #durable = NO_DISK_WRITE
  /** Messages that wait for a disk write, oldest first. */
  #waiting: WaitingMessage[] = []

  constructor(send: (to: RaftMemberId, message: RaftMessage) => void) {
    this.#send = send
  }

  send(to: RaftMemberId, message: RaftMessage, after: DiskWriteId): void {
    if (after <= this.#durable) this.#send(to, message)
    else this.#waiting.push({ to, message, after })
  }

  onDurable(write: DiskWriteId): void {
    this.#durable = write
    let count = 0
    for (const { to, message, after } of this.#waiting) {
      if (after > write) break
      this.#send(to, message)
      count += 1
    }
    if (count > 0) this.#waiting = this.#waiting.slice(count)
  }
}
