/** Starts host-process.ts on another machine, through a command prefix such as `ssh m1`. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { quoteForShell } from '../../../runtime/shell-word.ts'
import type { MachineDescription } from '../results.ts'
import { buildOutputPath } from '../systems/built-files.ts'

/** A request to host-process.ts, which gets it as JSON in its first argument. */
export type HostRequest =
  /** On the host: print a `HostReport`. */
  | { readonly type: 'describe'; readonly folder: string }
  /** On this machine: forward the Node.js command in the remaining arguments to the host. */
  | ({ readonly type: 'forward'; readonly prefix: string } & ProcessEnvironment)
  /** On the host: run Node.js with these arguments, while heartbeats arrive on standard input. */
  | ({ readonly type: 'run'; readonly args: readonly string[] } & ProcessEnvironment)

interface ProcessEnvironment {
  /** The folder in which the process gets a data directory of its own. */
  readonly folder: string
  readonly env: Readonly<Record<string, string>>
}

export interface HostReport {
  readonly machine: MachineDescription
  /** A digest of the host's build of Catenary. */
  readonly build: string
  /** How many of the host's cores other programs use. */
  readonly busyCores: number
}

export const hostProgramPath = (): string => buildOutputPath('bundle/host-process.js')

/**
 * Starts a shell through the prefix, and writes the command to the shell's standard input. We do not pass the
 * command as arguments, because their quoting would depend on the prefix: `ssh` passes its arguments to a
 * shell, and `ip netns exec` does not.
 */
export function spawnOnHost(prefix: string, request: HostRequest): ChildProcessWithoutNullStreams {
  const child = spawn('sh', ['-c', `exec ${prefix} sh`])
  // Prefer the Node.js at the same path as here. If the host has none there, use the one in its PATH.
  const node = `"$(command -v ${quoteForShell(process.execPath)} || echo node)"`
  child.stdin.on('error', () => {}) // the exit of the child tells what went wrong
  child.stdin.write(
    `exec ${node} ${quoteForShell(hostProgramPath())} ${quoteForShell(JSON.stringify(request))}\n`,
  )
  return child
}
