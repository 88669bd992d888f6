/**
 * Tests how the planner replaces a member whose data is damaged.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, and `+n1` is joining.
 */
import { describe, expect, test } from 'vitest'
import { config, planOnce, report, THREE_SERVERS } from './sketch.ts'

const damaged = (id: string, epoch = 4) => ({ ...report(id, epoch, 'member'), damage: 'a bad row' })

describe('a member that reports damage', () => {
  test('is asked to leave, is dropped, and joins again at once', () => {
    const reports = [damaged('n2')]
    expect(planOnce({ servers: THREE_SERVERS, chain: config(4, 'n1 n2 n3'), reports })).toBe(
      'leave: n1 n2- n3',
    )
    const left = [{ ...damaged('n2', 5), state: 'left' as const }]
    expect(planOnce({ servers: THREE_SERVERS, chain: config(5, 'n1 n2- n3'), reports: left })).toBe(
      'drop-left: n1 n3',
    )
    expect(planOnce({ servers: THREE_SERVERS, chain: config(6, 'n1 n3'), reports })).toBe('join: n1 n3 +n2')
  })

  test('keeps serving if it is the only member, and gets a joiner', () => {
    expect(planOnce({ servers: THREE_SERVERS, chain: config(4, 'n1'), reports: [damaged('n1')] })).toBe(
      'join: n1 +n2',
    )
    expect(
      planOnce({ servers: THREE_SERVERS, chain: config(4, 'n1'), reports: [damaged('n1')], factor: 1 }),
    ).toBe('join: n1 +n2')
  })

  test('leaves in place of an undamaged member that was about to leave', () => {
    const sketch = { servers: THREE_SERVERS, chain: config(4, 'n1 n2-'), reports: [damaged('n1')] }
    expect(planOnce(sketch)).toBe('stay: n1- n2')
  })

  test('does not begin to serve', () => {
    const reports = [{ ...damaged('n2'), state: 'serving' as const }]
    expect(planOnce({ servers: THREE_SERVERS, chain: config(4, 'n1 n2*'), reports })).toBe('leave: n1 n2*-')
  })
})
