/** Runs a student's file, with one process for each replica. The processes are reused for all runs. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NotGradableError } from './contract.ts'
import type { RunnableSubmission, StudentTurn } from './protocol.ts'
import { compileSubmissionToCommandLine } from './student-command.ts'
import { StudentProcess } from './student-process.ts'

export interface LoadedSubmission extends RunnableSubmission {
  close(): void
}

/** A process gets at least this long to start, however short the timeout of an event is. */
const START_TIMEOUT_MS_MIN = 30_000

/**
 * @param timeoutMs - the time that a replica may take for one event.
 * @throws {NotGradableError} the file cannot be compiled or started, or does not say which lab it is.
 */
export async function loadSubmission(file: string, timeoutMs: number): Promise<LoadedSubmission> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-grade-'))
  const children = new Map<string, StudentProcess>()
  const close = () => {
    process.off('exit', close)
    for (const child of children.values()) child.end('was stopped')
    rmSync(directory, { recursive: true, force: true })
  }
  process.on('exit', close)
  try {
    const command = compileSubmissionToCommandLine(file, directory)
    const start = async (name: string) => {
      const child = new StudentProcess(command)
      children.set(name, child)
      return {
        child,
        lab: announcedLab(file, await child.turn(null, Math.max(START_TIMEOUT_MS_MIN, timeoutMs))),
      }
    }
    const { lab } = await start('n1')
    const turn: RunnableSubmission['turn'] = async (name, event) => {
      const child = children.get(name) ?? (await start(name)).child
      const result = await child.turn(event, timeoutMs)
      if (result.isDead) children.delete(name) // its next event starts a new process
      return result
    }
    return { lab, turn, close }
  } catch (error) {
    close()
    if (error instanceof NotGradableError) throw error
    throw new NotGradableError(`${file} cannot be loaded: ${(error as Error).message}`, { cause: error })
  }
}

function announcedLab(file: string, { effects: [first], printed }: StudentTurn): RunnableSubmission['lab'] {
  if (first?.type === 'hello') return first.lab
  const why = first?.type === 'error' ? first.text : 'must first write a line like {"type":"hello","lab":1}'
  throw new NotGradableError([`${file} ${why}`, ...printed].join('\n'))
}
