import type { DiskWriteId, RaftMemberId } from '../raft/ids.ts'
import { NO_DISK_WRITE } from '../raft/ids.ts'
import type { RaftMessage } from '../raft/messages.ts'

interface WaitingMessage {
  readonly to: RaftMemberId
  readonly message: RaftMessage
  readonly afterWrite: DiskWriteId
}

/**
 * Holds back messages that depend on state which is not on disk yet. Each message is sent once its write, and
 * all earlier writes, are durable (Raft, Figure 2).
 */
export class WaitingMessages {
  readonly #send: (to: RaftMemberId, message: RaftMessage) => void
  /** The newest write that is durable. All earlier writes are durable too. */
  #durableWrite = NO_DISK_WRITE
  /** Messages that wait for a disk write, oldest first. This is also the order of their writes. */
  #waiting: WaitingMessage[] = []

  constructor(send: (to: RaftMemberId, message: RaftMessage) => void) {
    this.#send = send
  }

  send(to: RaftMemberId, message: RaftMessage, afterWrite: DiskWriteId): void {
    if (afterWrite <= this.#durableWrite) this.#send(to, message)
    else this.#waiting.push({ to, message, afterWrite })
  }

  onDurable(write: DiskWriteId): void {
    this.#durableWrite = write
    let sentCount = 0
    for (const { to, message, afterWrite } of this.#waiting) {
      if (afterWrite > write) break
      this.#send(to, message)
      sentCount += 1
    }
    if (sentCount > 0) this.#waiting = this.#waiting.slice(sentCount)
  }
}
