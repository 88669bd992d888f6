/**
 * Runs a server on another machine for as long as the comparison runs. This program runs at both ends:
 * 1. A local cluster starts it here in place of a server (`forward`). It runs the command prefix of the host,
 *    and writes a heartbeat to that command every second.
 * 2. On the host, it starts the server (`run`). When its standard input ends or falls silent, it kills the
 *    server and removes its data. So nothing is left there, however the comparison or the connection ends.
 *
 * Before a comparison, the program runs once on each host to report the machine and its build (`describe`).
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { unreachable } from '../../../protocol/invariants.ts'
import { collectMachineDescription, measureBusyCores } from '../machine.ts'
import { digestOfBuild } from '../systems/built-files.ts'
import { type HostReport, type HostRequest, spawnOnHost } from './remote-command.ts'

const HEARTBEAT_MS = 1000
const HEARTBEAT_TIMEOUT_MS = 30_000

type RequestOfType<Type> = Extract<HostRequest, { readonly type: Type }>

function main(request: HostRequest, command: readonly string[]): void {
  switch (request.type) {
    case 'describe':
      return void printReport(request)
    case 'forward':
      return forward(request, command)
    case 'run':
      return run(request)
    default:
      return unreachable(request)
  }
}

/** Creates a directory for the data of one process, inside the folder that all processes of a host share. */
function newDirectoryIn(folder: string): string {
  mkdirSync(folder, { recursive: true })
  return mkdtempSync(join(folder, 'host-'))
}

const removeDirectory = (directory: string) =>
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 })

async function printReport({ folder }: RequestOfType<'describe'>): Promise<void> {
  const busyCores = await measureBusyCores()
  const directory = newDirectoryIn(folder)
  try {
    const report: HostReport = {
      machine: collectMachineDescription(directory),
      build: digestOfBuild(),
      busyCores,
    }
    // The first newline ends any greeting that the login has printed.
    process.stdout.write(`\n${JSON.stringify(report)}\n`)
  } finally {
    removeDirectory(directory)
  }
}

function forward({ prefix, folder, env }: RequestOfType<'forward'>, command: readonly string[]): void {
  const args = command.slice(1) // the host runs them with its own Node.js
  const child = spawnOnHost(prefix, { type: 'run', args, folder, env })
  child.stdout.pipe(process.stdout)
  child.stderr.pipe(process.stderr)
  setInterval(() => child.stdin.write('\n'), HEARTBEAT_MS)
  child.once('close', (status) => process.exit(status ?? 1))
  process.once('disconnect', () => process.exit(1))
}

function run({ args, folder, env }: RequestOfType<'run'>): void {
  const directory = newDirectoryIn(folder)
  // The data directory in the arguments is a path on the machine of the comparison, so replace it.
  const serverArgs = args.map((arg, i) => (args[i - 1] === '--data' ? directory : arg))
  // The IPC channel carries no messages. The server sees it close if this process is killed.
  const child = spawn(process.execPath, serverArgs, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    env: { ...process.env, ...env },
  })
  const kill = () => void child.kill('SIGKILL')
  const heartbeatTimer = setTimeout(kill, HEARTBEAT_TIMEOUT_MS)
  process.stdin.on('data', () => heartbeatTimer.refresh())
  process.stdin.on('end', kill).on('error', kill)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, kill)
  child.once('exit', (status) => {
    removeDirectory(directory)
    process.exit(status ?? 1)
  })
}

// The request needs no validation: `inspectHost` checks that both machines have the same build.
const [json = '', ...command] = process.argv.slice(2)
main(JSON.parse(json), command)
