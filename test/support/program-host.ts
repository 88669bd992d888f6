import { nodeRedisPorts } from '../../redis/node-ports.ts'
import { programRunnerOf } from '../../redis/program.ts'
import { ProgramHost } from '../../redis/program-host.ts'

/**
 * Real ports, except that the CPU clock stands still. So only the count of its work stops a program, on any
 * machine.
 */
export const untimedPorts = { ...nodeRedisPorts, cpuMs: () => 0 }

/** A host for tests that run programs and do not care which scripts it knows. */
export const host = new ProgramHost(untimedPorts)
export const runProgram = programRunnerOf(host)
