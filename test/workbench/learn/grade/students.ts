/** Students' submissions for tests: modules that run in this process, and files. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { onTestFinished } from 'vitest'
import { gradeSubmission } from '../../../../workbench/learn/grade/grade.ts'
import type { LoadedSubmission } from '../../../../workbench/learn/grade/load-submission.ts'
import { loadSubmission } from '../../../../workbench/learn/grade/load-submission.ts'
import {
  adaptModuleToLineProtocol,
  detectLabNumber,
  type StudentModuleExports,
} from '../../../../workbench/learn/grade/module-replica.ts'
import { parseEffectLine, type StudentReplicaEffect } from '../../../../workbench/learn/grade/protocol.ts'

/** The timeout for one event. It is long, for the tests that do not expect a timeout. */
export const LONG_TIMEOUT_MS = 120_000

/** Runs a module with the grader's line protocol, but in this process. */
export function inProcess(exports: StudentModuleExports): LoadedSubmission {
  const effects: StudentReplicaEffect[] = []
  const write = (line: string) => {
    const parsed = parseEffectLine(line)
    effects.push(parsed.type === 'valid' ? parsed.effect : { type: 'error', text: parsed.error })
  }
  const replicas = new Map(
    ['n1', 'n2', 'n3', 'n4'].map((name) => [name, adaptModuleToLineProtocol(exports, write)]),
  )
  return {
    lab: detectLabNumber(exports),
    close: () => {},
    turn: async (name, event) => {
      replicas.get(name)?.(JSON.stringify(event))
      return { effects: effects.splice(0), printed: [], isDead: false }
    },
  }
}

/** Writes an executable file, which is deleted after the test. @returns its path. */
export function handIn(name: string, text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-student-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, name), text, { mode: 0o755 })
  return join(directory, name)
}

/**
 * Returns a student's program: the skeleton of that language, with its first half replaced by a solution.
 */
export function solved(solution: 'lab-2.py' | 'lab-3.go'): string {
  const skeleton = readFileSync(`docs/learning/labs/skeletons/replica${extname(solution)}`, 'utf8')
  return (
    readFileSync(`test/workbench/learn/grade/solutions/${solution}`, 'utf8') +
    skeleton.slice(skeleton.search(/^.* The rest of this file/m))
  )
}

/** Grades a file as the command does, with this many seeds. */
export async function gradeFile(file: string, seeds?: number, timeoutMs = LONG_TIMEOUT_MS) {
  const submission = await loadSubmission(file, timeoutMs)
  return (await gradeSubmission(submission, seeds).finally(submission.close)).grade
}
