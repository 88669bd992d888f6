import { describe, expect, test } from 'vitest'
import { formatGrade, violatedProperties } from '../../../../workbench/learn/grade/grade.ts'
import { gradeFile, handIn, solved } from './students.ts'

/** Defines the tests of a skeleton in another language. By default they use all seeds of the grader. */
export function testSkeleton(name: 'lab-2.py' | 'lab-3.go', seeds?: number): void {
  const grade = (file: string) => gradeFile(file, seeds)
  describe(name, () => {
    test('the skeleton says what is missing', async () => {
      const result = await grade(`docs/learning/labs/skeletons/replica${name.slice(-3)}`)
      expect(result.points).toBe(0)
      expect(violatedProperties(result)).toMatchObject([
        { id: 'runs', detail: expect.stringContaining('your turn') },
      ])
    })

    test('the solved skeleton gets all points', async () => {
      expect(formatGrade(await grade(handIn(name, solved(name))))).toContain('100 of 100 points')
    })

    test('a syntax error is named with its line', async () => {
      await expect(grade(handIn(name, `\n)${solved(name)}`))).rejects.toThrow(/line 2|\.go:2/)
    })
  })
}
