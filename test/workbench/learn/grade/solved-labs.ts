import type { StudentModuleExports } from '../../../../workbench/learn/grade/module-replica.ts'
import * as lab1 from './solutions/lab-1.ts'
import * as lab2 from './solutions/lab-2.ts'
import * as lab3 from './solutions/lab-3.ts'
import * as lab4 from './solutions/lab-4.ts'

export const LABS = [lab1, lab2, lab3, lab4] as const

/** Returns the solution of a lab, or one of its mutants. */
export function solution(lab: number, mutant: string | null): StudentModuleExports {
  const code = LABS[lab - 1]?.solution(mutant as never)
  return lab === 4 ? { lab, ...code } : { lab, createReplica: code }
}
