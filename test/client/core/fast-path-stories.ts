/**
 * Short runs of the client's fast path, and of a write that the head holds. stories.test.ts runs them, and
 * some mutants of workbench/sim/broken/fast-path-rules.ts and client-cache-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import type { ClientStateMachineEvent } from '../../../client/core/events.ts'
import { FastPath, type FastPathOutbox } from '../../../client/core/fast-path.ts'
import { asKey, asMillis, asRequestId, asSeq, type RequestId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const MAP = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
/** The id under which the outcome of the read appears. */
const READ = asRequestId(1000)

/** Lets all further events of the driver pass through a fast path. */
function addFastPath(driver: Driver): FastPath<RequestId> {
  const out: FastPathOutbox<RequestId> = Object.assign(driver, {
    completeFastRead: (id: RequestId) => driver.complete(id, { type: 'status', json: '' }),
    register: (id: RequestId) => id,
  })
  const path = new FastPath(driver.state, out)
  driver.step = (event) => path.step({ ...event, nowMs: asMillis(driver.nowMs) } as ClientStateMachineEvent)
  return path
}

/** Begins one read on the fast path. */
function begin(timeoutMs = 10_000): { readonly driver: Driver; readonly sent: Sent } {
  const driver = Driver.knowing(MAP)
  const path = addFastPath(driver)
  assert.ok(path.beginRead(asKey('k'), READ, { policy: 'spread', timeoutMs }))
  path.onSent(driver.nowMs)
  return { driver, sent: driver.takeOne() }
}

const identityOf = ({ message }: Sent) => (message.type === 'write' ? message.identity : null)

function answerPut(driver: Driver, { to, message: { call } }: Sent): void {
  driver.reply(to, {
    type: 'write-reply',
    call,
    result: { type: 'written', version: asSeq(200), number: null },
  })
}

/** Answers the one read that was sent since, and checks that it went to another server and ends the read. */
function endsElsewhere(driver: Driver, first: Sent): void {
  const [second, ...more] = driver.takeRequests()
  assert.ok(second !== undefined && more.length === 0 && second.to !== first.to, 'no other replica is asked')
  driver.answerRead(second)
  assert.deepEqual([driver.ending(READ), driver.state.outstandingCount], ['values', 0])
}

export const FAST_CLIENT_STORIES = {
  async 'a later eventual read is not older than a read on the fast path'() {
    const { driver, sent } = begin()
    driver.answerRead(sent, { at: 7 })
    assert.deepEqual([driver.state.calls.size, driver.state.outstandingCount], [0, 0])
    driver.get({ consistency: { type: 'eventual' } })
    const { message } = driver.takeOne()
    assert.equal(message.type === 'read' && message.options.atLeast, 7)
  },

  async 'a read on the fast path is hedged if its server is silent'() {
    const { driver, sent } = begin()
    driver.after(20)
    driver.after(20)
    endsElsewhere(driver, sent)
  },

  async 'a read on the fast path goes elsewhere after a refusal, a broken link or a new map'() {
    const refused = begin()
    refused.driver.fails(refused.sent, 'NOT_SERVING')
    endsElsewhere(refused.driver, refused.sent)

    const broken = begin()
    broken.driver.down(broken.sent.to)
    endsElsewhere(broken.driver, broken.sent)

    const { driver, sent } = begin()
    const servers = ['n1', 'n2', 'n3'].filter((name) => name !== sent.to)
    driver.reply('n1', {
      type: 'map-reply',
      call: 0,
      map: fakeMap([fakeChain({ chain: 'c0', servers, epoch: 2 })]),
    })
    endsElsewhere(driver, sent)
  },

  async 'a read on the fast path ends at its deadline, and when the client closes'() {
    const late = begin(5)
    late.driver.after(5)
    assert.match(late.driver.ending(READ), /^TIMEOUT/)
    const { driver } = begin()
    driver.step({ type: 'close' })
    assert.match(driver.ending(READ), /^CLOSED/)
  },

  async 'each read on the fast path has its own deadline, which runs from when its batch leaves'() {
    const driver = Driver.knowing(MAP)
    const path = addFastPath(driver)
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
    driver.writeBytes = 1024 * 1024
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
    driver.after(20)
    driver.after(20)
    const { message } = driver.takeOne()
    assert.equal(message.type === 'write' && message.command.type, 'settle')
  },

  // Seed 670001136 sent the write again, over the connection that still carried it.
  async 'a write goes on settling if the head refuses that, although numbers have become free'() {
    const driver = Driver.inSession(MAP, 100, { limits: { sessionWindowMax: 16 }, mayLoseMessages: false })
    const sent = Array.from({ length: 15 }, (_, i) => {
      driver.put(`key${i}`)
      return driver.takeOne()
    })
    const answer = (...indexes: number[]) => {
      for (const index of indexes) answerPut(driver, sent[index] as Sent)
    }
    const held = identityOf(sent[5] as Sent)?.requestNumber
    const nextAttempt = () => {
      for (let i = 0; i < 5; i++) driver.after(20)
      const attempt = driver.takeRequests().find((one) => identityOf(one)?.requestNumber === held)
      assert.equal(attempt?.message.type === 'write' && attempt.message.command.type, 'settle')
      return attempt as Sent
    }
    answer(1, 2, 3, 4, 14)
    const first = nextAttempt()
    answer(0)
    driver.fails(first, 'OVERLOADED')
    nextAttempt()
  },
}
