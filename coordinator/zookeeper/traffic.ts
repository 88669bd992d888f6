/**
 * Counts the traffic of the listener and its latencies: for each connection, for each operation, and for all.
 */
import type { OpName } from '../../protocol/zookeeper/ops.ts'
import { LatencyHistogram, LatencyStats } from '../../runtime/latency.ts'

/**
 * ZooKeeper's abbreviations of operation names. The admin command `cons` shows one as each connection's last
 * operation (`lop`).
 */
const SHORT_NAMES: Partial<Record<OpName, string>> = {
  create: 'CREA',
  create2: 'CREA',
  delete: 'DELE',
  exists: 'EXIS',
  getData: 'GETD',
  setData: 'SETD',
  getChildren: 'GETC',
  getChildren2: 'GETC',
  sync: 'SYNC',
  ping: 'PING',
  check: 'CHEC',
  multi: 'MULT',
  setWatches: 'SETW',
  setWatches2: 'STW2',
  addWatch: 'ADDW',
  removeWatches: 'REMW',
  checkWatches: 'CHKW',
  createContainer: 'CREA',
  createTTL: 'CREA',
  multiRead: 'MLTR',
  getACL: 'GETA',
  setACL: 'SETA',
  getEphemerals: 'GETE',
  getAllChildrenNumber: 'GACN',
  whoAmI: 'WHOA',
  reconfig: 'RECO',
  auth: 'AUTH',
  closeSession: 'CLOS',
}

/** ZooKeeper shows this as the last operation of a connection that has had no reply yet. */
const NO_OPERATION = 'NA'
/** The `lastXid` of such a connection. An xid is the number that a client gives to a request. */
const NO_XID = -1

/** Answered requests are removed from a connection's list at the latest when there are this many. */
const ANSWERED_KEPT_MAX = 1024

/** A request that is not answered yet. Such requests are kept in order of arrival. */
interface UnansweredRequest {
  readonly xid: number
  /** The operation, or `null` if the request could not be decoded. */
  readonly op: OpName | null
  readonly sinceMs: number
}

/** The counters of one connection. Times come from the process's monotonic clock. */
export class ConnectionTrafficCounters {
  received = 0
  sent = 0
  /** The number of replies with an error since the connection opened. */
  errors = 0
  /** The abbreviated name of the last operation that was answered. */
  lastOperation = NO_OPERATION
  lastXid: number = NO_XID
  lastZxid = 0
  lastReplyMs = 0
  lastLatencyMs = 0
  readonly latency = new LatencyStats()
  #requests: UnansweredRequest[] = []
  /** Number of answered requests at the front of `#requests`. They are removed in batches. */
  #answeredCount = 0

  get outstanding(): number {
    return this.#requests.length - this.#answeredCount
  }

  /** Records the arrival of a request. */
  began(xid: number, op: OpName | null, nowMs: number): void {
    this.#requests.push({ xid, op, sinceMs: nowMs })
  }

  /** Records a reply. Returns its operation and latency, or `null` if no request has this `xid`. */
  answered(
    xid: number,
    zxid: number,
    nowMs: number,
  ): { readonly op: OpName | null; readonly ms: number } | null {
    const request = this.#removeRequest(xid)
    if (request === null) return null
    const ms = Math.max(0, nowMs - request.sinceMs)
    if (request.op !== null) this.lastOperation = SHORT_NAMES[request.op] ?? request.op
    this.lastXid = xid
    this.lastZxid = zxid
    this.lastReplyMs = nowMs
    this.lastLatencyMs = ms
    this.latency.add(ms)
    return { op: request.op, ms }
  }

  #removeRequest(xid: number): UnansweredRequest | null {
    const next = this.#requests[this.#answeredCount]
    if (next?.xid !== xid) {
      // Search by xid, because an auth request may be answered before earlier requests.
      const position = this.#requests.findIndex((one, n) => n >= this.#answeredCount && one.xid === xid)
      return position < 0 ? null : (this.#requests.splice(position, 1)[0] ?? null)
    }
    this.#answeredCount += 1
    if (this.#answeredCount === this.#requests.length || this.#answeredCount >= ANSWERED_KEPT_MAX) {
      this.#requests.splice(0, this.#answeredCount)
      this.#answeredCount = 0
    }
    return next
  }

  /** Resets the counters for the admin command `crst`. It keeps `errors` and the unanswered requests. */
  reset(): void {
    this.received = 0
    this.sent = 0
    this.lastOperation = NO_OPERATION
    this.lastXid = NO_XID
    this.lastZxid = 0
    this.lastReplyMs = 0
    this.lastLatencyMs = 0
    this.latency.reset()
  }
}

/** The counters of all connections since the listener opened, or since the last reset. */
export class ListenerTrafficCounters {
  received = 0
  sent = 0
  readonly latency = new LatencyStats()
  /** The number of replies with each error since the listener opened. */
  readonly errorsByCode = new Map<string, number>()
  readonly #byOperation = new Map<OpName, LatencyHistogram>()

  /** Records the latency of one answered request. */
  add(op: OpName | null, ms: number): void {
    this.latency.add(ms)
    if (op === null) return
    let histogram = this.#byOperation.get(op)
    if (histogram === undefined) {
      histogram = new LatencyHistogram()
      this.#byOperation.set(op, histogram)
    }
    histogram.add(ms)
  }

  addError(code: string): void {
    this.errorsByCode.set(code, (this.errorsByCode.get(code) ?? 0) + 1)
  }

  get byOperation(): ReadonlyMap<OpName, LatencyHistogram> {
    return this.#byOperation
  }

  /** Resets the counters for the admin command `srst`. It keeps `errorsByCode`. */
  reset(): void {
    this.received = 0
    this.sent = 0
    this.latency.reset()
    this.#byOperation.clear()
  }
}
