import { expect, test } from 'vitest'
import { formatGrade, gradeSubmission } from '../../../../workbench/learn/grade/grade.ts'
import { testSkeleton } from './skeletons.ts'
import { solution } from './solved-labs.ts'
import { inProcess } from './students.ts'

test.each([1, 2, 3, 4])('a correct solution of lab %i gets all points in 80 seeds', async (lab) => {
  const { grade } = await gradeSubmission(inProcess(solution(lab, null)), 80)
  expect(grade).toMatchObject({ passed: true, points: 100, pointsMax: 100 })
  expect(formatGrade(grade)).not.toContain('FAILED')
})

testSkeleton('lab-2.py')
testSkeleton('lab-3.go')
