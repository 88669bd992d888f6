/** Replays the example that the menu offers for each rule, with and without that rule. */
import { expect, test } from 'vitest'
import { boardRunToRecord, recordToBoardRun } from '../../../../../workbench/learn/page/board/board-run.ts'
import { RULES, type RuleName } from '../../../../../workbench/learn/page/board/rules.ts'
import { formatRunRecord, parseRunRecord } from '../../../../../workbench/learn/page/board/run-record.ts'
import { initialRun } from '../../../../../workbench/learn/page/touch/initial-run.ts'
import { compareRuns } from '../../../../../workbench/learn/page/what-if/comparison.ts'
import { exampleRun } from '../../../../../workbench/learn/page/what-if/examples.ts'

/** For each rule: the wrong conclusion or the broken invariant, and the first step that only one run takes. */
const EXPECTED: Record<RuleName, { failure: string; withRule?: RegExp; withoutRule?: RegExp }> = {
  'dirty-reads': {
    failure: 'not-linearizable',
    withRule: /version-query/,
    withoutRule: /read-reply” with B/,
  },
  'old-clean-value': {
    failure: 'not-linearizable',
    withRule: /version-query/,
    withoutRule: /read-reply” with A/,
  },
  'no-lease-check': { failure: 'not-linearizable', withRule: /barrier/, withoutRule: /read-reply” with A/ },
  'tail-without-lease': {
    failure: 'ReadUnderLease',
    withRule: /version-reply none/,
    withoutRule: /version-reply \d/,
  },
  'no-fence': { failure: 'EpochFence', withoutRule: /^n1 sends/ },
  'ack-before-durable': { failure: 'AckAfterDurable', withoutRule: /^n3 sends “ack 1”/ },
  'no-handoff': { failure: 'not-linearizable', withRule: /NOT_SERVING/, withoutRule: /read-reply” with B/ },
  'writes-after-giving-up': { failure: 'not-linearizable', withoutRule: /append \d+” with B/ },
  'votes-twice': { failure: 'ElectionSafety', withRule: /vote-reply no/ },
  // The coordinator with the long log first refuses a candidate whose log is newer.
  'longest-log': { failure: 'LeaderCompleteness', withRule: /vote-reply yes/, withoutRule: /vote-reply no/ },
  'no-write-back': { failure: 'not-linearizable', withoutRule: /read-reply” with B/ },
}

test.each(Object.keys(RULES) as RuleName[])(
  'the example of %s has two verdicts that differ',
  async (rule) => {
    const run = exampleRun(rule)
    const query = formatRunRecord(boardRunToRecord(run, initialRun()))
    expect(recordToBoardRun(parseRunRecord(query), initialRun()), 'the run of its address').toEqual(run)

    const { withRule, withoutRule, difference } = await compareRuns(run, rule)
    const { failure, ...steps } = EXPECTED[rule]
    expect(withRule.verdict).toMatchObject({ conclusion: 'linearizable', violations: [] })
    const { conclusion, violations, culprits, reason } = withoutRule.verdict
    expect([conclusion, violations[0]?.invariant]).toContain(failure)
    if (failure === 'not-linearizable') {
      expect(culprits.length).toBeGreaterThan(1)
      expect(reason).toMatch(/^get x \(client-2, \d+ to \d+ ms\) found/)
    } else expect(violations[0]?.atMs, 'the example opens after its violation').toBeLessThan(run.atMs)
    expect(withoutRule.skipped).toEqual([])
    for (const side of ['withRule', 'withoutRule'] as const)
      if (steps[side] !== undefined) expect(difference?.[side]).toMatch(steps[side])
  },
)
