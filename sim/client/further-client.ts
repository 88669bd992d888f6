/** A client that is plugged into a cluster from outside. Faults hit it as they hit the other clients. */
export interface FurtherClient {
  /** The name of its process. */
  readonly name: string
  /** Begins its next incarnation. */
  start(): void
  /** Sends about so many requests at once, if it has any to send. */
  burst(requests: number): void
}
