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

const START_MS_MIN = 30_000

/**
 * @param timeoutMs - the time that a replica may take for one event.
 * @throws {NotGradableError} the file cannot be compiled or started, or does not say which lab it is.
 */
export async function loadSubmission(file: string, timeoutMs: number): Promise<LoadedSubmission> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-grade-'))
  const programs = new Map<string, StudentProcess>()
  const close = () => {
    process.off('exit', close)
    for (const program of programs.values()) program.end('was stopped')
    rmSync(directory, { recursive: true, force: true })
  }
  process.on('exit', close)
  try {
    const command = compileSubmissionToCommandLine(file, directory)
    const start = async (name: string) => {
      const program = new StudentProcess(command)
      programs.set(name, program)
      return { program, lab: labIn(file, await program.turn(null, Math.max(START_MS_MIN, timeoutMs))) }
    }
    const { lab } = await start('n1')
    const turn: RunnableSubmission['turn'] = async (name, event) => {
      const program = programs.get(name) ?? (await start(name)).program
      const taken = await program.turn(event, timeoutMs)
      if (taken.isDead) programs.delete(name)
      return taken
    }
    return { lab, turn, close }
  } catch (error) {
    close()
    if (error instanceof NotGradableError) throw error
    throw new NotGradableError(`${file} cannot be loaded: ${(error as Error).message}`, { cause: error })
  }
}

function labIn(file: string, { effects: [first], printed }: StudentTurn): RunnableSubmission['lab'] {
  if (first?.type === 'hello') return first.lab
  const why = first?.type === 'error' ? first.text : 'must first write a line like {"type":"hello","lab":1}'
  throw new NotGradableError([`${file} ${why}`, ...printed].join('\n'))
}
