/** Grades solutions with all seeds, as the real command does. The other grader tests use only a few. */
import { expect, test } from 'vitest'
import { formatGrade, gradeSubmission } from '../../../../workbench/learn/grade/grade.ts'
import { testSkeleton } from './skeletons.ts'
import { solution } from './solved-labs.ts'
import { inProcess } from './students.ts'

const NO_MUTANT = null

test.each([1, 2, 3, 4])('a correct solution of lab %i gets all points', async (lab) => {
  const { grade } = await gradeSubmission(inProcess(solution(lab, NO_MUTANT)))
  expect(grade).toMatchObject({ passed: true, points: 100, pointsMax: 100 })
  expect(formatGrade(grade)).not.toContain('FAILED')
})

// Each call defines tests that grade a language's skeleton: unchanged, solved, and with a syntax error.
testSkeleton('lab-2.py')
testSkeleton('lab-3.go')
