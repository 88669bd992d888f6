/** Runs a student's file, with one process for each replica. The processes are reused for all runs. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NotGradable } from './contract.ts'
import { Program } from './program.ts'
import type { Student, Turn } from './protocol.ts'
import { commandFor } from './student-command.ts'

export interface LoadedStudent extends Student {
  close(): void
}

const START_MS_MIN = 30_000

/**
 * @param timeoutMs - the time that a replica may take for one event.
 * @throws {NotGradable} the file cannot be compiled or started, or does not say which lab it is.
 */
export async function loadStudent(file: string, timeoutMs: number): Promise<LoadedStudent> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-grade-'))
  const programs = new Map<string, Program>()
  const close = () => {
    process.off('exit', close)
    for (const program of programs.values()) program.end('was stopped')
    rmSync(directory, { recursive: true, force: true })
  }
  process.on('exit', close)
  try {
    const command = commandFor(file, directory)
    const start = async (name: string) => {
      const program = new Program(command)
      programs.set(name, program)
      return { program, lab: labIn(file, await program.turn(null, Math.max(START_MS_MIN, timeoutMs))) }
    }
    const { lab } = await start('n1')
    const turn: Student['turn'] = async (name, event) => {
      const program = programs.get(name) ?? (await start(name)).program
      const taken = await program.turn(event, timeoutMs)
      if (taken.isDead) programs.delete(name)
      return taken
    }
    return { lab, turn, close }
  } catch (error) {
    close()
    if (error instanceof NotGradable) throw error
    throw new NotGradable(`${file} cannot be loaded: ${(error as Error).message}`, { cause: error })
  }
}

function labIn(file: string, { effects: [first], printed }: Turn): Student['lab'] {
  if (first?.type === 'hello') return first.lab
  const why = first?.type === 'error' ? first.text : 'must first write a line like {"type":"hello","lab":1}'
  throw new NotGradable([`${file} ${why}`, ...printed].join('\n'))
}
