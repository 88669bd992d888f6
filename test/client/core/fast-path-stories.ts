/**
 * Short runs of the client's fast path, and of a write that the head holds. stories.test.ts runs them, and
 * some mutants of workbench/sim/broken/fast-path-rules.ts and client-cache-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import type { ClientStateMachineEvent } from '../../../client/core/events.ts'
import { FastPath, type FastPathOutbox } from '../../../client/core/fast-path.ts'
import { NO_EXPIRY } from '../../../protocol/codec/command-fields.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import { asKey, asMillis, asRequestId, asSeq, type RequestId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const MAP = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
/** The ids under which the outcomes of the read and of the put appear. */
const READ = asRequestId(1000)
const PUT = asRequestId(2000)

/** Lets all further events of the driver pass through a fast path. */
function addFastPath(driver: Driver): FastPath<RequestId, RequestId> {
  const out: FastPathOutbox<RequestId, RequestId> = Object.assign(driver, {
    completeFastRead: (id: RequestId) => driver.complete(id, { type: 'status', json: '' }),
    completeFastPut: (id: RequestId, result: WriteResult) => driver.complete(id, result),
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
  assert.ok(path.reads.begin(asKey('k'), READ, { policy: 'spread', timeoutMs }))
  path.onSent(driver.nowMs)
  return { driver, sent: driver.takeOne() }
}

/** Begins one put of the key `k` on the fast path. `tryPut` tries to begin another. */
function beginPut(timeoutMs = 10_000, options: Parameters<typeof Driver.inSession>[2] = {}) {
  const driver = Driver.inSession(MAP, 100, options)
  const path = addFastPath(driver)
  const tryPut = (key: string, id = asRequestId(PUT + 1)) => {
    const value = Uint8Array.of(1)
    const command = { type: 'put', key: asKey(key), value, expiry: NO_EXPIRY, condition: null } as const
    const hasBegun = path.puts.begin(command, id, timeoutMs)
    path.onSent(driver.nowMs)
    return hasBegun
  }
  assert.ok(tryPut('k', PUT))
  return { driver, tryPut, sent: driver.takeOne() }
}

const identityOf = ({ message }: Sent) => (message.type === 'write' ? message.identity : null)

function answerPut(driver: Driver, { to, message: { call } }: Sent, version = 200): void {
  driver.reply(to, {
    type: 'write-reply',
    call,
    result: { type: 'written', version: asSeq(version), number: null },
  })
}

/** Checks that the put was sent again under its identity, and that the answer ends it and frees its room. */
function endsAt(server: string, driver: Driver, first: Sent): void {
  const [second, ...more] = driver.takeRequests()
  assert.ok(second?.to === server && more.length === 0, `the put is not sent to ${server}`)
  assert.deepEqual(identityOf(second), identityOf(first))
  answerPut(driver, second)
  assertNothingIsLeft(driver)
}

function assertNothingIsLeft(driver: Driver): void {
  const { outstandingCount, outstandingBytes, sessions } = driver.state
  const used = [
    outstandingCount,
    outstandingBytes,
    ...[...sessions.values()].map(({ window }) => window.usedBytes),
  ]
  assert.deepEqual([driver.ending(PUT), ...used], ['written', 0, 0, 0])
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

  async 'after a put on the fast path, the next read and write know of its answer'() {
    const { driver, sent } = beginPut()
    assert.equal(driver.state.calls.size, 0)
    answerPut(driver, sent, 777)
    assertNothingIsLeft(driver)
    driver.get({ consistency: { type: 'eventual' } })
    const { message } = driver.takeOne()
    assert.equal(message.type === 'read' && message.options.atLeast, 777)
    driver.put('k')
    assert.deepEqual(identityOf(driver.takeOne()), { session: 100, requestNumber: 3, answeredBelow: 3 })
  },

  async 'a later write of the key names the put on the fast path'() {
    const { driver } = beginPut()
    driver.put('k')
    assert.deepEqual(identityOf(driver.takeOne())?.after, [2])
  },

  async 'a put stays off the fast path while the state machine has a write of its slot'() {
    const { driver, tryPut } = beginPut()
    driver.put('j')
    assert.deepEqual(
      ['{j}2', 'other'].map((key) => tryPut(key)),
      [false, true],
    )
  },

  async 'puts of one slot follow each other on the fast path, and are repeated in their order'() {
    const { driver, tryPut, sent: first } = beginPut()
    for (const later of [1, 2]) assert.ok(tryPut('k', asRequestId(PUT + later)))
    const sent = driver.takeRequests()
    assert.deepEqual(
      sent.map((one) => identityOf(one)?.after),
      [[2], [3]],
    )
    answerPut(driver, first)
    driver.down('n1')
    for (let ms = 0; ms <= 400; ms += 20) driver.after(20)
    const repeated = driver.takeRequests().slice(0, 2)
    assert.deepEqual(
      repeated.map((one) => [identityOf(one)?.requestNumber, identityOf(one)?.after]),
      [
        [3, undefined],
        [4, [3]],
      ],
    )
    for (const one of repeated) answerPut(driver, one)
    assertNothingIsLeft(driver)
  },

  async 'a put on the fast path is repeated if its answer is lost'() {
    const { driver, sent } = beginPut()
    for (let ms = 0; ms <= driver.state.limits.tryTimeoutMs + 200; ms += 20) driver.after(20)
    endsAt('n1', driver, sent)
  },

  async 'a put on the fast path follows the head after a refusal, a broken link or a new map'() {
    const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n2', 'n3'], epoch: 2 })])
    const befores = [
      (driver: Driver, sent: Sent) => driver.fails(sent, 'NOT_HEAD'),
      (driver: Driver) => driver.down('n1'),
      () => {},
    ]
    for (const before of befores) {
      const { driver, sent } = beginPut()
      before(driver, sent)
      driver.reply('n2', { type: 'map-reply', call: 0, map })
      endsAt('n2', driver, sent)
    }
  },

  async 'a put on the fast path is in doubt at its deadline, and when the client closes'() {
    const late = beginPut(5)
    late.driver.after(5)
    assert.match(late.driver.ending(PUT), /^TIMEOUT.*indefinite/)
    const { driver } = beginPut()
    driver.step({ type: 'close' })
    assert.match(driver.ending(PUT), /^CLOSED.*indefinite/)
  },

  async 'the answer to a put on the fast path lets a queued write go'() {
    const { driver, sent } = beginPut(10_000, { limits: { sessionWindowMax: 1 } })
    driver.put('other')
    assert.equal(driver.takeRequests().length, 0)
    answerPut(driver, sent)
    assert.equal(driver.takeRequests().length, 1)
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
