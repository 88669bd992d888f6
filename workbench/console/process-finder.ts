/** How the poller learns which processes a cluster has. The command line implements it. */

export interface FoundProcess {
  readonly kind: 'server' | 'coordinator'
  readonly name: string
  /** The address of its http listener, or null if that has never been reached from here. */
  readonly httpAddress: string | null
  /** The address for clients of a data server that has answered. With nats, it is the server's name. */
  readonly clientAddress: string | null
  /** Why it has not answered the search, or null if it has. */
  readonly error: string | null
}

export interface ProcessFinder {
  /** The result of the latest search that has succeeded. It includes the processes that are down. */
  readonly found: readonly FoundProcess[]
  /** The credentials for the http listeners, which a search may renew. */
  readonly authorization: string | null
  /** Updates `found`. It costs a login at each server, and rejects if none answers. */
  search(): Promise<void>
}
