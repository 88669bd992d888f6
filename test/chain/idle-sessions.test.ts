/** An idle client session expires after an hour, even if no head lasts that long. */
import { expect, test } from 'vitest'
import { readTimeMarks } from '../../chain/extensions/sessions/time-marks.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import {
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  type SessionId,
} from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const MINUTE_MS = 60_000
const START_MS = 1000
/** Stops a test whose condition never holds. */
const MINUTES_MAX = 300

/** A head whose time passes in minutes. */
class AgingHead extends LoneHead {
  minutes = 0
  /** How far the wall clock is ahead of the monotonic clock. */
  wallAheadMs = 0

  openSession(): SessionId {
    this.write({ type: 'open-session' })
    this.commit()
    return asSessionId(this.replica.log.last) // a session's id is the seq of the entry that opens it
  }

  /** Makes a write with this request number in the session, which keeps the session alive. */
  writeInSession(session: SessionId, number: number): void {
    const requestNumber = asSessionRequestNumber(number)
    this.run({
      type: 'write',
      request: asRequestId(3),
      owner: NON_USER_SESSION_OWNER,
      identity: { session, requestNumber, answeredBelow: requestNumber },
      command: { type: 'delete', key: asKey('k'), condition: null },
    })
    this.commit()
  }

  /** Lets another server be the head for one epoch. Like a new head, this one then forgets who is idle. */
  failOver(): void {
    const other = { server: asServerId('n0'), incarnation: asIncarnation(1), serving: true, leaving: false }
    this.configure({ members: [other, ...(this.replica.config?.members ?? [])] })
    this.configure({})
  }

  passMinute(): void {
    this.minutes++
    this.setClocksToMinute(this.minutes)
    this.tick()
  }

  setClocksToMinute(minute: number): void {
    const nowMs = asMillis(START_MS + minute * MINUTE_MS)
    this.run({ type: 'clock', nowMs, wallMs: asMillis(nowMs + this.wallAheadMs) })
  }

  /** Lets time pass, with a failover every two minutes. It calls `eachMinute` before each minute. */
  failOverUntil(isDone: () => boolean, eachMinute = () => {}): void {
    while (!isDone() && this.minutes < MINUTES_MAX) {
      if (this.minutes % 2 === 0) this.failOver()
      eachMinute()
      this.passMinute()
    }
  }

  hasExpired = (session: SessionId) => this.store.session(session) === null
}

test.each([
  ['one step', {}],
  ['many steps', { backgroundItemsMax: 1 }],
])(
  'an idle session expires after an hour of failovers, if the search for idle sessions takes %s',
  (_name, limits) => {
    const head = new AgingHead({ limits })
    const [idle, busy] = [head.openSession(), head.openSession()]
    head.failOverUntil(
      () => head.hasExpired(idle),
      () => head.writeInSession(busy, head.minutes + 1),
    )
    // The session lasts its hour. A failover comes every two minutes, and two of them may delay its expiry.
    expect(head.minutes).toBeGreaterThan(60)
    expect(head.minutes).toBeLessThanOrEqual(64)
    expect(head.hasExpired(busy)).toBe(false)
  },
)

test('abandoned sessions do not accumulate, and the head stops writing once all have expired', () => {
  const head = new AgingHead()
  head.failOverUntil(
    () => head.minutes === 200,
    () => head.openSession(),
  )
  // One session is opened per minute, and each lasts an hour and a few minutes. Time marks let a new head
  // tell how long a session has been idle. There is at most one a minute, each stored in `origins`. The
  // newest one and the 60 before it are kept.
  expect(head.store.sessionCount).toBeLessThan(66)
  expect(readTimeMarks(head.replica)?.origins.length).toBeLessThanOrEqual(61)

  // No session is opened after minute 200, so all have expired by minute 270.
  head.failOverUntil(() => head.minutes === 270)
  const entryCount = head.entries.length
  head.failOverUntil(() => head.minutes === 280)
  expect(head.store.sessionCount).toBe(0)
  expect(head.entries).toHaveLength(entryCount)
})

test('a clock that jumps ahead does not expire the session of a client that retries', () => {
  const head = new AgingHead()
  const [retrying, gone] = [head.openSession(), head.openSession()]
  head.writeInSession(retrying, 1)
  head.failOverUntil(() => head.minutes === 4)

  // The next head's wall clock is a day ahead, so both sessions seem to have been idle for that long.
  head.wallAheadMs = 24 * 60 * MINUTE_MS
  head.failOver()
  // A new head observes each session for a minute before it ends it. One client repeats its request 1 in the
  // middle of each minute.
  for (let minute = 0; minute < 3; minute++) {
    head.passMinute()
    head.setClocksToMinute(head.minutes + 0.5)
    head.writeInSession(retrying, 1)
  }
  expect(head.hasExpired(retrying)).toBe(false)
  expect(head.hasExpired(gone)).toBe(true)
})
