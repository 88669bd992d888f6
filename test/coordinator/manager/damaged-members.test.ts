/**
 * Tests how the planner replaces a member whose data is damaged.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, and `+n1` is joining.
 * - A chain wants three members, unless the replication `factor` is given.
 */
import { describe, expect, test } from 'vitest'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { config, planOnce, report, THREE_SERVERS } from './sketch.ts'

interface DamageReport {
  readonly epoch?: number
  readonly state?: ReplicaReport['state']
}

/** Builds the report of a replica that has found a damaged row. */
const damaged = (id: string, { epoch = 4, state = 'member' }: DamageReport = {}) => ({
  ...report(id, epoch, state),
  damage: 'a bad row',
})

describe('a member that reports damage', () => {
  const servers = THREE_SERVERS

  test('is asked to leave, is dropped, and joins again at once', () => {
    const reports = [damaged('n2')]
    expect(planOnce({ servers, chain: config(4, 'n1 n2 n3'), reports })).toBe('leave: n1 n2- n3')
    const hasLeft = [damaged('n2', { epoch: 5, state: 'left' })]
    expect(planOnce({ servers, chain: config(5, 'n1 n2- n3'), reports: hasLeft })).toBe('drop-left: n1 n3')
    // The old report of damage does not keep n2 out, because a join gives it a new copy.
    expect(planOnce({ servers, chain: config(6, 'n1 n3'), reports })).toBe('join: n1 n3 +n2')
  })

  test('keeps serving if it is the only member, and gets a joiner even if only one member is wanted', () => {
    const sketch = { servers, chain: config(4, 'n1'), reports: [damaged('n1')] }
    expect(planOnce(sketch)).toBe('join: n1 +n2')
    expect(planOnce({ ...sketch, factor: 1 })).toBe('join: n1 +n2')
  })

  test('leaves in place of an undamaged member that was about to leave', () => {
    const sketch = { servers, chain: config(4, 'n1 n2-'), reports: [damaged('n1')] }
    // The step is named after n2, which stays.
    expect(planOnce(sketch)).toBe('stay: n1- n2')
  })

  test('is asked to leave if it is new, although it reports that it is ready to serve', () => {
    const reports = [damaged('n2', { state: 'serving' })]
    expect(planOnce({ servers, chain: config(4, 'n1 n2*'), reports })).toBe('leave: n1 n2*-')
  })
})
