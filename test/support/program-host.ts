import { nodeRedisPorts } from '../../redis/node-ports.ts'
import { programRunnerOf } from '../../redis/program.ts'
import { ProgramHost } from '../../redis/program-host.ts'

/** Real ports, except that programs use no CPU time. So only their count ends them, on any machine. */
export const untimedPorts = { ...nodeRedisPorts, cpuMs: () => 0 }

/** A host for tests that run programs and do not care which scripts it knows. */
export const host = new ProgramHost(untimedPorts)
export const runProgram = programRunnerOf(host)
