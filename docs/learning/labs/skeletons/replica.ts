// Labs 1 to 3 (docs/learning/labs). Each lab goes on with your file of lab 1.

/** Which lab this file is: 1, 2 or 3. */
export const lab = 1

interface Config {
  readonly epoch: number
  /** Head first. */
  readonly members: readonly string[]
  readonly joining: string | null
}

/** What you are given: the network, and the clients. */
interface Out {
  /** Links are FIFO. The message is copied as JSON: send plain data. */
  send(to: string, message: unknown): void
  /** Answers a client: a get with its value or null, a put with null. */
  reply(request: number, value: string | null): void
  /** Lab 3: this replica is not the one to ask. The client knows that nothing happened. */
  refuse(request: number): void
  /**
   * Lab 3: the joiner calls this when it has everything that the tail had in this epoch. The manager then
   * makes it the tail.
   */
  caughtUp(epoch: number): void
}

export function createReplica(self: string, out: Out) {
  return new Replica(self, out)
}

class Replica {
  readonly self: string
  readonly out: Out
  config: Config | null = null

  constructor(self: string, out: Out) {
    this.self = self
    this.out = out
  }

  /**
   * Labs 1 and 2: called once, before all else.
   * Lab 3: called with each epoch, in order. Some replicas are told sooner than others.
   */
  onConfig(config: Config): void {
    this.config = config
  }

  /**
   * Labs 1 and 2: a client asks the head. Pass it on; who may answer, and when?
   * Lab 3: a client asks. Are you the head?
   */
  onPut(request: number, key: string, value: string): void {
    throw new Error('your turn: onPut')
  }

  /**
   * Lab 1: a client asks the tail.
   * Lab 2: a client asks any replica. Is the key clean here, or dirty?
   * Lab 3: a client asks. Are you the tail, and do you hold what the last one held?
   */
  onGet(request: number, key: string): void {
    throw new Error('your turn: onGet')
  }

  /**
   * Called with whatever another replica has sent to this one.
   * Lab 2: appends, acknowledgements, version queries and their replies.
   * Lab 3: it may come from an epoch that is over, or that you have not heard of yet.
   */
  onMessage(from: string, message: unknown): void {
    throw new Error('your turn: onMessage')
  }

  /** Requests of the puts that you hold, the oldest first: the grader compares the replicas. */
  log(): number[] {
    return []
  }

  /** The versions that `catenary lab board` shows in the box of this replica. They are not graded. */
  versions(): { key: string; value: string; clean: boolean }[] {
    return []
  }
}
