/**
 * Short runs of the client's fast path, and of a write that the head holds. stories.test.ts runs them, and
 * some mutants of workbench/sim/broken/fast-path-rules.ts and client-cache-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import type { ClientStateMachineEvent } from '../../../client/core/events.ts'
import { FastPath, type FastPathOutbox, strongGetMessage } from '../../../client/core/fast-path.ts'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { asKey, asMillis, asRequestId, asSeq, type RequestId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const MAP = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
/** The id under which the outcome of the read appears. */
const READ = asRequestId(1000)

/** Lets all further events of the driver pass through a fast path. */
function addFastPath(driver: Driver): FastPath<RequestId> {
  const out: FastPathOutbox<RequestId> = Object.assign(driver, {
    sendGet: (server, call, chain, key) => driver.send(server, strongGetMessage(call, chain, key)),
    completeFastRead: (id: RequestId) => driver.complete(id, { type: 'status', json: '' }),
    register: (id: RequestId) => id,
  })
  const path = new FastPath(driver.state, out)
  driver.step = (event) => path.step({ ...event, nowMs: asMillis(driver.nowMs) } as ClientStateMachineEvent)
  return path
}

/** Begins one read on the fast path. */
function beginFastRead(timeoutMs = 10_000): { readonly driver: Driver; readonly sent: Sent } {
  const driver = Driver.knowing(MAP)
  const path = addFastPath(driver)
  assert.ok(path.beginRead(asKey('k'), READ, { policy: 'spread', timeoutMs }))
  path.onSent(driver.nowMs)
  return { driver, sent: driver.takeOne() }
}

const requestNumberOf = ({ message }: Sent) =>
  message.type === 'write' ? message.identity?.requestNumber : undefined

function answerPut(driver: Driver, { to, message: { call } }: Sent): void {
  driver.reply(to, {
    type: 'write-reply',
    call,
    result: { type: 'written', version: asSeq(200), number: null },
  })
}

/** Checks that the read was sent once more, to another server than `first`, and that the answer ends it. */
function assertEndsElsewhere(driver: Driver, first: Sent): void {
  const [second, ...more] = driver.takeRequests()
  assert.ok(second !== undefined && more.length === 0 && second.to !== first.to, 'no other replica is asked')
  driver.answerRead(second)
  assert.equal(driver.ending(READ), 'values')
  assert.equal(driver.state.outstandingCount, 0)
}

export const FAST_CLIENT_STORIES = {
  async 'a later eventual read is not older than a read on the fast path'() {
    const { driver, sent } = beginFastRead()
    driver.answerRead(sent, { at: 7 })
    // The state machine has never seen the read.
    assert.equal(driver.state.calls.size, 0)
    assert.equal(driver.state.outstandingCount, 0)
    driver.get({ consistency: { type: 'eventual' } })
    const { message } = driver.takeOne()
    assert.equal(message.type === 'read' && message.options.atLeast, 7)
  },

  async 'a read on the fast path is hedged if its server is silent'() {
    const { driver, sent } = beginFastRead()
    driver.after(CLIENT_TICK_MS)
    driver.after(CLIENT_TICK_MS)
    assertEndsElsewhere(driver, sent)
  },

  async 'a read on the fast path goes elsewhere after a refusal, a broken connection or a new map'() {
    const refused = beginFastRead()
    refused.driver.fails(refused.sent, 'NOT_SERVING')
    assertEndsElsewhere(refused.driver, refused.sent)

    const broken = beginFastRead()
    broken.driver.down(broken.sent.to)
    assertEndsElsewhere(broken.driver, broken.sent)

    const { driver, sent } = beginFastRead()
    const servers = ['n1', 'n2', 'n3'].filter((name) => name !== sent.to)
    driver.reply('n1', {
      type: 'map-reply',
      call: 0,
      map: fakeMap([fakeChain({ chain: 'c0', servers, epoch: 2 })]),
    })
    assertEndsElsewhere(driver, sent)
  },

  async 'a read on the fast path ends at its deadline, and when the client closes'() {
    const late = beginFastRead(5)
    late.driver.after(5)
    assert.match(late.driver.ending(READ), /^TIMEOUT/)
    const { driver } = beginFastRead()
    driver.step({ type: 'close' })
    assert.match(driver.ending(READ), /^CLOSED/)
  },

  async 'each read on the fast path has its own deadline, which runs from when its batch leaves'() {
    const driver = Driver.knowing(MAP)
    const path = addFastPath(driver)
    // Each read uses its timeout as its id.
    const timeouts = [500, 5, 60, 15]
    for (const timeoutMs of timeouts)
      assert.ok(path.beginRead(asKey('k'), asRequestId(timeoutMs), { policy: 'spread', timeoutMs }))
    driver.after(100)
    path.onSent(driver.nowMs)
    for (let ms = 5; ms <= 500; ms += 5) {
      driver.after(5)
      for (const timeoutMs of timeouts)
        assert.match(driver.ending(timeoutMs), ms < timeoutMs ? /^open/ : /^TIMEOUT/)
    }
  },

  async 'a large write that the head holds leaves room for others'() {
    const driver = Driver.inSession(MAP, 100)
    driver.writeBytes = 1024 * 1024 // one such write fills the initial send window
    driver.put('cached')
    const { to, message } = driver.takeOne()
    driver.put('other')
    assert.equal(driver.takeRequests().length, 0)
    driver.reply(to, { type: 'held', call: message.call })
    assert.equal(driver.takeRequests().length, 1, 'the other write still waits')
  },

  async 'a write that the head holds does not use up the numbers of its session'() {
    const driver = Driver.inSession(MAP, 100, { limits: { sessionWindowMax: 16 }, mayLoseMessages: false })
    driver.put('cached')
    driver.takeOne()
    for (let i = 0; i < 10; i++) {
      driver.put(`other${i}`)
      driver.written(200 + i)
    }
    driver.after(CLIENT_TICK_MS)
    driver.after(CLIENT_TICK_MS)
    const { message } = driver.takeOne()
    assert.equal(message.type === 'write' && message.command.type, 'settle')
  },

  // The client must not send the write itself again, because the head may still hold the first try.
  async 'a refused `settle` command is repeated, although request numbers have become free'() {
    const driver = Driver.inSession(MAP, 100, { limits: { sessionWindowMax: 16 }, mayLoseMessages: false })
    const sent = Array.from({ length: 15 }, (_, i) => {
      driver.put(`key${i}`)
      return driver.takeOne()
    })
    const answer = (...indexes: number[]) => {
      for (const index of indexes) answerPut(driver, sent[index] as Sent)
    }
    const heldNumber = requestNumberOf(sent[5] as Sent)
    const takeSettleAttempt = () => {
      for (let i = 0; i < 5; i++) driver.after(CLIENT_TICK_MS)
      const attempt = driver.takeRequests().find((one) => requestNumberOf(one) === heldNumber)
      assert.equal(attempt?.message.type === 'write' && attempt.message.command.type, 'settle')
      return attempt as Sent
    }
    // A later write is answered, so the client settles write 5, which blocks the session's numbers.
    answer(1, 2, 3, 4, 14)
    const first = takeSettleAttempt()
    answer(0) // this frees the numbers below that of write 5
    driver.fails(first, 'OVERLOADED')
    takeSettleAttempt()
  },
}
