/** Finds out whether an executable is installed, and which version. */
import { spawnSync } from 'node:child_process'
import { searchPathWithSbin, THIRD_PARTY_SERVER_INSTALL_HINT } from './third-party-server-process.ts'

export type ExecutableVersion = readonly [major: number, minor: number, patch: number]

/** Formats a version. Null becomes `0.0.0`. */
export const formatExecutableVersion = (version: ExecutableVersion | null): string =>
  (version ?? [0, 0, 0]).join('.')

export function isVersionAtLeast(version: ExecutableVersion, wanted: ExecutableVersion): boolean {
  for (let i = 0; i < 3; i++) {
    const difference = (version[i] ?? 0) - (wanted[i] ?? 0)
    if (difference !== 0) return difference > 0
  }
  return true
}

const outputs = new Map<string, string>()

/** Returns the output of an executable, or null if it is missing or fails. Only a success is cached. */
export function cachedExecutableOutput(executable: string, args: readonly string[]): string | null {
  const PATH = searchPathWithSbin()
  const cacheKey = [PATH, executable, ...args].join(' ')
  const known = outputs.get(cacheKey)
  if (known !== undefined) return known
  const options = { env: { ...process.env, PATH }, encoding: 'utf8', timeout: 10_000 } as const
  const { status, stdout, stderr } = spawnSync(executable, args, options)
  if (status !== 0) return null
  outputs.set(cacheKey, `${stdout}${stderr}`)
  return `${stdout}${stderr}`
}

/** Returns the first version number, such as `1.2.3`, in an executable's output, or null if there is none. */
export function readInstalledExecutableVersion(
  executable: string,
  args: readonly string[],
): ExecutableVersion | null {
  return parseExecutableVersion(cachedExecutableOutput(executable, args) ?? '')
}

export function parseExecutableVersion(text: string): ExecutableVersion | null {
  const match = /(\d+)\.(\d+)\.(\d+)/.exec(text)
  return match === null ? null : [Number(match[1]), Number(match[2]), Number(match[3])]
}

/** Implements `SystemUnderTest.missing` for an executable with a minimum version. */
export function missingOrOutdatedExecutableMessage(
  executable: string,
  version: ExecutableVersion | null,
  wanted: ExecutableVersion,
): string | null {
  if (version === null) return `${executable} is not installed: ${THIRD_PARTY_SERVER_INSTALL_HINT}`
  if (isVersionAtLeast(version, wanted)) return null
  return `${executable} ${formatExecutableVersion(version)} is too old, ${formatExecutableVersion(wanted)} is needed: ${THIRD_PARTY_SERVER_INSTALL_HINT}`
}
