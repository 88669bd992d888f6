import type { GuidedRun } from '../../../../../workbench/learn/page/board/guided-run.ts'

/** Returns the sentences whose condition already held at the stop before, so that they tell of the past. */
export const lateSentences = (stops: GuidedRun['stops']): string[] =>
  stops.flatMap(({ when, sentence }, i) => {
    const before = stops[i - 1]
    return before !== undefined && when(before.view, before.verdict) ? [sentence] : []
  })
