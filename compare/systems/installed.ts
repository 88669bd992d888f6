/** Finds out whether a program is installed, and which version. */
import { spawnSync } from 'node:child_process'
import { SERVER_INSTALL_HINT, searchPathWithSbin } from './foreign-server-process.ts'

export type ProgramVersion = readonly [major: number, minor: number, patch: number]

/** Formats a version. Null becomes `0.0.0`. */
export const formatProgramVersion = (version: ProgramVersion | null): string =>
  (version ?? [0, 0, 0]).join('.')

export function isVersionAtLeast(version: ProgramVersion, wanted: ProgramVersion): boolean {
  for (let i = 0; i < 3; i++) {
    const difference = (version[i] ?? 0) - (wanted[i] ?? 0)
    if (difference !== 0) return difference > 0
  }
  return true
}

const outputs = new Map<string, string>()

/** Returns the output of a program, or null if it is missing or fails. The result is cached. */
export function cachedProgramOutput(program: string, args: readonly string[]): string | null {
  const PATH = searchPathWithSbin()
  const commandLine = [PATH, program, ...args].join(' ')
  const known = outputs.get(commandLine)
  if (known !== undefined) return known
  const options = { env: { ...process.env, PATH }, encoding: 'utf8', timeout: 10_000 } as const
  const { status, stdout, stderr } = spawnSync(program, args, options)
  if (status !== 0) return null
  outputs.set(commandLine, `${stdout}${stderr}`)
  return `${stdout}${stderr}`
}

/** Returns the first version number, such as `1.2.3`, in a program's output, or null if there is none. */
export function readInstalledProgramVersion(program: string, args: readonly string[]): ProgramVersion | null {
  return parseProgramVersion(cachedProgramOutput(program, args) ?? '')
}

export function parseProgramVersion(text: string): ProgramVersion | null {
  const match = /(\d+)\.(\d+)\.(\d+)/.exec(text)
  return match === null ? null : [Number(match[1]), Number(match[2]), Number(match[3])]
}

/** Implements `SystemUnderTest.missing` for a program with a minimum version. */
export function checkMinimumVersion(
  program: string,
  version: ProgramVersion | null,
  wanted: ProgramVersion,
): string | null {
  if (version === null) return `${program} is not installed: ${SERVER_INSTALL_HINT}`
  if (isVersionAtLeast(version, wanted)) return null
  return `${program} ${formatProgramVersion(version)} is too old, ${formatProgramVersion(wanted)} is needed: ${SERVER_INSTALL_HINT}`
}
