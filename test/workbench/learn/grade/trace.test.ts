import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  decodeRunTraceFromUrl,
  encodeRunTraceForUrl,
  runTraceToSlideshowFrames,
} from '../../../../workbench/learn/page/slideshow/trace.ts'

const trace = {
  title: 'lab 3, failures',
  failure: 'an acknowledged write is at every member: put #1 was acknowledged, and n2 does not hold it',
  // These are lines of the grader's report. It indents what a replica does in response to an event.
  steps: [
    'client-2 asks n1: put y=v1 (#1)',
    'n1 -> n2: {"kind":"append"}',
    'n3 learns of epoch 2: n1 n2',
    'n2 crashes; what it had sent is lost',
    '  n1 answers #1',
  ],
}

describe('the trace of a graded run', () => {
  test('survives a round trip through a URL', async () => {
    expect(decodeRunTraceFromUrl(encodeRunTraceForUrl(trace))).toEqual(trace)
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), fc.array(fc.string()), (failure, steps) => {
        expect(decodeRunTraceFromUrl(encodeRunTraceForUrl({ title: 't', failure, steps }))).toEqual({
          title: 't',
          failure,
          steps,
        })
      }),
      { numRuns: 50 },
    )
  })

  test('that is too long keeps its end', () => {
    // These 400,000 characters are twice as many as a URL may have.
    const steps = Array.from({ length: 400 }, (_, i) => `${i} ${'x'.repeat(1000)}`)
    const decoded = decodeRunTraceFromUrl(encodeRunTraceForUrl({ ...trace, steps }))
    if ('error' in decoded) throw new Error(decoded.error)
    expect(decoded.steps.length).toBeLessThan(steps.length)
    expect(decoded.steps.at(-1)).toBe(steps.at(-1))
  })

  test.each([
    ['is empty', ''],
    ['has an unknown version', '2.x'],
    ['has no version', 'rubbish'],
    ['is cut short', encodeRunTraceForUrl(trace).slice(0, -9)],
    ['holds no JSON', `1.${'-'.repeat(1000)}`],
    ['holds an empty list', `1.${Buffer.from('[]').toString('base64url')}`],
  ])('gives an error message if its URL %s', (_, text) => {
    expect(decodeRunTraceFromUrl(text)).toEqual({ error: expect.stringContaining('is damaged') })
  })

  test('is drawn with its messages, its dead servers, and the failure at the end', () => {
    const frames = runTraceToSlideshowFrames(trace)
    // Each step has a frame, and the failure has one more.
    expect(frames).toMatchObject([
      { caption: '1. client-2 asks n1: put y=v1 (#1)', arrows: [{ from: 'client-2', to: 'n1' }] },
      { caption: '2. n1 -> n2: {"kind":"append"}', arrows: [{ from: 'n1', to: 'n2' }] },
      { caption: '3. n3 learns of epoch 2: n1 n2', arrows: [] },
      { caption: '4. n2 crashes; what it had sent is lost', arrows: [] },
      { caption: '5. n1 answers #1', arrows: [{ from: 'n1', to: 'client-2' }] },
      { caption: trace.failure, arrows: [], tone: 'bad' },
    ])
    expect(frames.at(-1)?.nodes.map(({ id, state }) => `${id} ${state}`)).toEqual([
      'client-2 up',
      'n1 up',
      'n2 down',
      'n3 up',
    ])
  })
})
