import { expect, test } from 'vitest'
import { isReplicaIdle, replicaStatus } from '../../chain/extensions/status/replica-status.ts'
import { blockingWriteCount, waitingRequestCount } from '../../chain/extensions/waiting-requests.ts'
import { asKey, asRequestId, asSeq } from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const key = asKey('k')

test('the status counts a read that waits for a version which its client has seen', () => {
  const head = new LoneHead()
  // The log is empty, so the head does not have the version 9 yet.
  const options = { consistency: { type: 'eventual' }, atLeast: asSeq(9) } as const
  head.run({ type: 'read', request: asRequestId(1), command: { type: 'get', keys: [key] }, options })
  expect(replicaStatus(head.replica).waitingReads).toBe(1)
  expect(isReplicaIdle(head.replica)).toBe(false)
})

test('writes that wait for the next configuration do not use up the limit of waiting reads', () => {
  const head = new LoneHead({ limits: { waitingReadsMax: 1 } })
  // A head that yields its role holds all new writes until the next configuration.
  head.configure({ yielding: true })
  head.write({ type: 'delete', key, condition: null })
  head.read({ type: 'get', keys: [key] })
  // The read is answered, although one write waits and the limit is 1.
  expect(head.replies).toMatchObject([{ type: 'values' }])
  expect(blockingWriteCount(head.replica)).toBe(1)

  // The write now enters the log, and waits only for its commit.
  head.configure({})
  expect(blockingWriteCount(head.replica)).toBe(0)
  expect(waitingRequestCount(head.replica)).toBe(1)
  head.commit()
  expect(waitingRequestCount(head.replica)).toBe(0)
})
