/** An additional client that is plugged into a cluster. Faults affect it like the built-in clients. */
export interface PluggableSimClient {
  /** The name of its process. */
  readonly name: string
  /** Starts the client's process, or restarts it after a crash. */
  start(): void
  /** Sends about this many requests at once, if it has any to send. */
  burst(requests: number): void
}
