/**
 * One scenario for each rule of ABD. abd.test.ts runs them. In a build without the rule
 * (workbench/sim/broken/abd-rules.ts), the checker finds that the history is not linearizable.
 *
 * Each scenario runs the checker before it compares values, so that such a build fails in the checker.
 */
import assert from 'node:assert/strict'
import { ERRORS } from '../../../../protocol/errors.ts'
import type { RequestId } from '../../../../protocol/ids.ts'
import { ABD_LIMITS } from '../../../../workbench/protocols/abd/core/limits.ts'
import type { Stories } from '../leaderless/stage.ts'
import { A, AbdGroup, B, C } from './abd-group.ts'

export const ABD_STORIES: Stories = {
  'ABD: a read writes back what only a minority has (SyncedAtMajority)': async () =>
    readAfterPartialWrite(new AbdGroup()),

  'ABD: an ack waits for the sync (SyncedAtMajority)': async () => {
    const group = new AbdGroup()
    const put = group.put(A, '1')
    group.ask(A, B)
    group.sync(A)
    group.roundTrip(A, B) // B has the value in memory only
    group.take(A, C)
    group.cutPower(B)
    assertReads(group, [group.read(B, C)], [null])
    assert.equal(group.resultOf(put), null)
  },

  'ABD: a query sees only what is synced': async () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.ask(A, B)
    group.deliver(A, B) // A and B have the value in memory only
    group.take(A, C)
    const first = group.get(A)
    group.ask(A, B)
    group.cutPower(A)
    group.cutPower(B)
    assertReads(group, [first, group.read(B, C)], [null, null])
  },

  'ABD: a member never assigns the same counter twice (OneValuePerTag)': async () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.put(A, '2')
    group.roundTrip(A, B) // both puts have found the same highest tag
    group.take(A, C)
    group.deliverLate(group.take(A, B).slice(-1)) // B gets only the store request of the second put
    group.sync(A)
    group.sync(B)
    assertReads(group, [group.read(A, C), group.read(B, C), group.read(A, C)], ['2', '2', '2'])
  },

  'ABD: a tag names the incarnation of its writer (OneValuePerTag)': async () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.ask(A, B)
    group.deliver(A, B)
    group.sync(B)
    group.wire = []
    group.cutPower(A) // only B has the first put, and A has forgotten its counter
    group.put(A, '2')
    group.finish(A, C)
    assertReads(group, [group.read(A, C), group.read(B, C), group.read(A, C)], ['2', '2', '2'])
  },

  'ABD: a put is never repeated once it has a tag': async () => {
    const group = new AbdGroup()
    const put = group.writing('1')
    // The client repeats its put after a definite failure, as real clients do.
    let isRepeated = false
    const recordReply = group.reply.bind(group)
    group.reply = (request, result) => {
      const isDefinite = result.type === 'failure' && ERRORS[result.code].outcome === 'definite'
      if (request === put.request && isDefinite) isRepeated = true
      else recordReply(request, result)
    }
    group.iterate(A, put)
    group.ask(A, B)
    group.deliver(A, B)
    group.sync(B)
    group.tick(A, ABD_LIMITS.giveUpMs) // the ack of B is lost
    group.wire = []
    const first = group.read(B, C)
    group.put(B, '2')
    group.finish(B, C)
    if (isRepeated) group.iterate(C, put)
    group.finish(C, B)
    assertReads(group, [first, group.read(B, C)], ['1', '2'])
  },

  'ABD: a member without its disk answers nobody': async () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.finish(A, B)
    group.loseDisk(B)
    group.sync(B)
    group.cutPower(B) // a further restart does not make it a member again
    const [atB, atC] = [group.read(B, C), group.read(C, B)]
    assertReads(group, [atB, atC, group.read(A, C)], [undefined, undefined, '1'])
    assert.match(JSON.stringify(group.resultOf(atB)), /NOT_SERVING.*lost its disk/)
  },

  'ABD: a reply to an earlier incarnation does not count': async () => {
    const group = new AbdGroup()
    group.get(A)
    group.deliver(A, B)
    const lateReply = group.take(B, A)
    group.cutPower(A)
    group.put(B, '1')
    group.finish(B, C)
    const read = group.get(A) // this round has the same number as the one before the restart
    group.deliverLate(lateReply)
    group.finish(A, B)
    assertReads(group, [read], ['1'])
  },

  'ABD: a read shares no answer that is older than itself': async () => {
    const group = new AbdGroup()
    group.put(C, '1')
    group.ask(C, A)
    group.sync(C)
    group.deliver(C, A)
    group.take(C, B)
    // All of this happens in one iteration of A: a read, the sync that ends the put, and another read.
    const early = group.reading()
    group.step(A, early)
    const { registers } = group.core(A)
    registers.onDurable(registers.syncPoint)
    group.step(A, { type: 'durable' })
    group.deliver(A, C)
    const late = group.read(A, B)
    assertReads(group, [early.request, late], [null, '1'])
  },
}

/** A put has reached only A. One read asks A and B, and a later one asks C and B. */
export function readAfterPartialWrite(group: AbdGroup): void {
  group.put(A, '1')
  group.ask(A, B)
  group.sync(A)
  group.wire = []
  const first = group.get(B)
  group.finish(B, A)
  assertReads(group, [first, group.read(C, B)], ['1', '1'])
}

/** Checks the history, and then each read's value: null for an absent key, undefined for a failed read. */
function assertReads(group: AbdGroup, reads: readonly RequestId[], values: readonly unknown[]): void {
  group.assertLinearizable()
  assert.deepEqual(
    reads.map((read) => group.valueOf(read)),
    values,
  )
}
