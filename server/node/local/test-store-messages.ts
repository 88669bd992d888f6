/** The messages between a test (testing.ts) and the process that runs its store (test-store-process.ts). */

/** The most data servers that `catenary dev` and `startStore` start. */
export const LOCAL_STORE_REPLICAS_MAX = 7

/** One data server of a test store. */
export interface TestMember {
  /** `n1`, `n2` and so on. */
  readonly name: string
  /**
   * Its position in the chain. The only member of a chain is `head`, and is its tail, too. A killed server is
   * `down`. A server that runs but does not serve in the chain is `waiting`.
   */
  readonly role: 'head' | 'middle' | 'tail' | 'waiting' | 'down'
  /** The URL of this server alone. It stays the same across restarts. */
  readonly url: string
  /** The URL of this server's own Redis port. It stays the same across restarts. */
  readonly redisUrl: string
  /** The URL of this server's own HTTP port. It stays the same across restarts. */
  readonly httpUrl: string
  /** The id of its process, or null while it is down. */
  readonly pid: number | null
}

/** The result of `start`. `TestStore` in testing.ts describes these fields. */
export interface TestStoreInfo {
  readonly url: string
  readonly redisUrl: string
  readonly httpUrl: string
  readonly coordinatorAddress: string
  readonly directory: string
}

/** The calls that the store's process answers. `TestStore` in testing.ts describes all but `start`. */
export interface TestStoreIpcMethods {
  start(replicas: number): Promise<TestStoreInfo>
  members(): Promise<TestMember[]>
  /** `member` is a name or a role. Returns the name. */
  kill(member: string): Promise<string>
  /** Null restarts all members that are down. */
  restart(member: string | null): Promise<void>
  settled(): Promise<void>
}

export interface TestStoreIpcRequest {
  /** The reply has the same id. */
  readonly id: number
  readonly call: keyof TestStoreIpcMethods
  readonly argument: unknown
}

export interface TestStoreIpcReply {
  readonly id: number
  readonly result?: unknown
  /** The error's message, if the call has failed. There is no `result` then. */
  readonly error?: string
}
