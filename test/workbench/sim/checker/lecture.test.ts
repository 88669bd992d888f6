import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import { parseHistoryInAnyFormat } from '../../../../workbench/sim/checker/formats/parse-history.ts'

/** Checks a history of docs/examples. Each has only one register, so its verdict has only one part. */
function checkExample(name: string) {
  const text = readFileSync(new URL(`../../../../docs/examples/${name}.ndjson`, import.meta.url), 'utf8')
  const { operations, model, initial } = parseHistoryInAnyFormat(text)
  const verdict = checkLinearizability(operations, { model, initial })
  const part = verdict.parts[0]
  if (part === undefined) throw new Error('no part')
  return { ...part, conclusion: verdict.conclusion }
}

describe('the histories of the MIT lecture on Raft', () => {
  // In the lecture's notation, Wx1 writes 1 to x, and Rx1 reads 1 from x.
  test('history 1 is linearizable in the order Wx1 Rx1 Wx2 Rx2', () => {
    const { conclusion, longestPrefix, stateAfter } = checkExample('lecture-1-linearizable')
    expect(conclusion).toBe('linearizable')
    // `longestPrefix` is the order that the checker has found. It consists of the ids in the file.
    const id = { Wx1: 0, Wx2: 1, Rx2: 2, Rx1: 3 }
    expect(longestPrefix).toEqual([id.Wx1, id.Rx1, id.Wx2, id.Rx2])
    expect(stateAfter).toBe('value "2"')
  })

  test('history 2 is not linearizable, because its constraints form a cycle', () => {
    const { conclusion, reason, smallest } = checkExample('lecture-2-cycle')
    expect(conclusion).toBe('not-linearizable')
    expect(reason).toBe(
      'read (process R1, 12 to 18) found 1, although read (process R1, 2 to 10) had found the newer 2 before',
    )
    expect(smallest, 'the two reads, and the two writes that they have seen').toHaveLength(4)
  })

  test('history 3 may read 2 and then 1, because the two writes overlap', () => {
    expect(checkExample('lecture-3-linearizable').conclusion).toBe('linearizable')
  })

  test('history 4 is not linearizable, because two clients see the writes in different orders', () => {
    const { conclusion, reason } = checkExample('lecture-4-two-orders')
    expect(conclusion).toBe('not-linearizable')
    expect(reason).toContain('the other way round')
  })
})

test('text in a register is shown without JSON quotes', () => {
  // In this format of Jepsen, the time of an event is the number of its line.
  const text = '0\t:invoke\t:write\tabc\n0\t:ok\t:write\tabc\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\tdef\n'
  const { operations, model } = parseHistoryInAnyFormat(text)
  const [part] = checkLinearizability(operations, { model, initial: null }).parts
  expect(part?.reason).toBe('read (process 1, 3 to 4) found def, which nothing wrote')
})
