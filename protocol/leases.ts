/** The lengths of read leases, and the content of the znodes that hold them (docs/internals/leases.md). */

/** The length of a lease if the coordinators are near and no client caches keys. */
export const BASE_LEASE_MS = 250
/** A lease grows with the round trip to the coordinators, up to this length. */
export const HIGH_LATENCY_LEASE_MS_MAX = 2_000
/** The longest delegation that an operator may allow. A lease is longer by the allowed time. */
export const CACHE_DELEGATION_MS_MAX = 3_000
/** No server states a longer lease. The manager assumes this length if it cannot read the stated one. */
export const LEASE_MS_MAX = HIGH_LATENCY_LEASE_MS_MAX + CACHE_DELEGATION_MS_MAX

/**
 * The content of `/catenary/leases/<server>`, which only that server writes. The znode outlives the server's
 * sessions and incarnations.
 */
export interface PublishedLease {
  /**
   * Every lease and every delegation of the server ends within this time after the server's last renewal. A
   * renewal need not write this znode. 0 means that the server has returned its lease.
   */
  readonly ms: number
}

/**
 * The content of `/catenary/fences/<server>`, which the manager changes. The znode is never deleted, so its
 * dataVersion differs each time that the fence is raised.
 */
export interface LeaseFence {
  /** While the fence is raised, the server gets no lease. */
  readonly isRaised: boolean
}
