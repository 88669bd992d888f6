import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { onTestFinished, vi } from 'vitest'

const SCRIPTS = join(import.meta.dirname, '../../scripts')

/** Writes files into a new folder, which is deleted after the test. */
export function tree(files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), 'catenary-house-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const [path, content] of Object.entries(files)) write(root, path, content)
  return root
}

export function write(root: string, path: string, content: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
}

export interface Outcome {
  readonly status: number | null
  /** The lines of stdout and stderr: the script's findings, then its summary. */
  readonly lines: readonly string[]
}

export function runScript(name: string, ...args: string[]): Outcome {
  const { status, stdout, stderr } = spawnSync(process.execPath, [join(SCRIPTS, name), ...args], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  return { status, lines: `${stderr}${stdout}`.split('\n').filter((line) => line !== '') }
}

let runs = 0

/** Runs a script inside this process, which takes a hundredth of the time that a new process takes. */
export async function runScriptHere(name: string, ...args: string[]): Promise<Outcome> {
  const { argv, exitCode } = process
  const spies = [vi.spyOn(console, 'error'), vi.spyOn(console, 'log')]
  for (const spy of spies) spy.mockReturnValue()
  process.argv = [process.execPath, join(SCRIPTS, name), ...args]
  process.exitCode = 0
  try {
    // The unique `?run=` suffix makes Node.js evaluate the module again, instead of using its cached copy.
    await import(/* @vite-ignore */ `${join(SCRIPTS, name)}?run=${++runs}`)
    return { status: process.exitCode, lines: spies.flatMap(({ mock }) => mock.calls.map(String)) }
  } finally {
    process.argv = argv
    process.exitCode = exitCode
    for (const spy of spies) spy.mockRestore()
  }
}
